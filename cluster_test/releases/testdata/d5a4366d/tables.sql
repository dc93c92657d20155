CREATE TABLE IF NOT EXISTS quiesce_outbox ( id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='rows for the Quiesce relay, which deletes them'
CREATE TABLE IF NOT EXISTS quiesce_refused ( refused_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, id BIGINT UNSIGNED NOT NULL, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3), reason VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, refused_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='outbox rows that the Quiesce relay cannot accept'
CREATE TABLE IF NOT EXISTS quiesce_fence ( id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY, probe TINYINT NOT NULL DEFAULT 0, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='fences of transactions that Quiesce was told of before'
CREATE TABLE early_authors (id INT PRIMARY KEY)
INSERT INTO early_authors VALUES (1), (2), (3)
CREATE TABLE early_cascaded (id INT PRIMARY KEY, title VARCHAR(20), author_id INT, FOREIGN KEY (author_id) REFERENCES early_authors (id) ON DELETE CASCADE)
INSERT INTO early_cascaded VALUES (1, 'First', 1), (2, 'Second', 2), (3, 'Third', 3)
CREATE TABLE early_merged (id INT PRIMARY KEY, title VARCHAR(20), author_id INT, FOREIGN KEY (author_id) REFERENCES early_authors (id) ON DELETE CASCADE)
INSERT INTO early_merged VALUES (1, 'First', 1), (2, 'Second', 2), (3, 'Third', 3)
CREATE TABLE early_current (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_current VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_truncated (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_truncated VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_asking (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_asking VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_flushed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_flushed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_discarded (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_discarded VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_mistyped (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_mistyped VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_triggered (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_triggered VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_reported (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_reported VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_statement (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_statement VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_waiting (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO early_waiting VALUES (1, 5), (2, 6), (3, 7)
CREATE TABLE early_returned (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO early_returned VALUES (1, 5), (2, 6), (3, 7)
UPDATE early_statement SET title = 'Changed'
UPDATE early_discarded SET title = 'Changed' WHERE id = 1
UPDATE early_mistyped SET title = 'Changed' WHERE id = 1
ALTER TABLE early_waiting MODIFY price DECIMAL(12,2)
UPDATE early_waiting SET price = 8 WHERE id = 1
DELETE FROM early_waiting WHERE id = 2
ALTER TABLE early_returned MODIFY price DECIMAL(12,2)
UPDATE early_returned SET price = 8 WHERE id = 1
DELETE FROM early_returned WHERE id = 2
ALTER TABLE early_returned MODIFY price DOUBLE
TRUNCATE early_truncated
DELETE FROM early_authors WHERE id = 2
TRUNCATE early_merged
CREATE TABLE late_authors (id INT PRIMARY KEY)
INSERT INTO late_authors VALUES (1), (2), (3)
CREATE TABLE late_cascaded (id INT PRIMARY KEY, title VARCHAR(20), author_id INT, FOREIGN KEY (author_id) REFERENCES late_authors (id) ON DELETE CASCADE)
INSERT INTO late_cascaded VALUES (1, 'First', 1), (2, 'Second', 2), (3, 'Third', 3)
CREATE TABLE late_merged (id INT PRIMARY KEY, title VARCHAR(20), author_id INT, FOREIGN KEY (author_id) REFERENCES late_authors (id) ON DELETE CASCADE)
INSERT INTO late_merged VALUES (1, 'First', 1), (2, 'Second', 2), (3, 'Third', 3)
CREATE TABLE late_current (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_current VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_truncated (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_truncated VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_asking (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_asking VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_flushed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_flushed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_discarded (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_discarded VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_mistyped (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_mistyped VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_triggered (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_triggered VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_reported (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_reported VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_statement (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_statement VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_waiting (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO late_waiting VALUES (1, 5), (2, 6), (3, 7)
CREATE TABLE late_returned (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO late_returned VALUES (1, 5), (2, 6), (3, 7)
UPDATE late_statement SET title = 'Changed'
UPDATE late_discarded SET title = 'Changed' WHERE id = 1
UPDATE late_mistyped SET title = 'Changed' WHERE id = 1
ALTER TABLE late_waiting MODIFY price DECIMAL(12,2)
UPDATE late_waiting SET price = 8 WHERE id = 1
DELETE FROM late_waiting WHERE id = 2
ALTER TABLE late_returned MODIFY price DECIMAL(12,2)
UPDATE late_returned SET price = 8 WHERE id = 1
DELETE FROM late_returned WHERE id = 2
ALTER TABLE late_returned MODIFY price DOUBLE
TRUNCATE late_truncated
DELETE FROM late_authors WHERE id = 2
DELETE FROM early_authors WHERE id = 3
TRUNCATE late_merged
