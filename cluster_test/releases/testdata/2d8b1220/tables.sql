CREATE TABLE IF NOT EXISTS quiesce_outbox ( id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='rows for the Quiesce relay, which deletes them'
CREATE TABLE IF NOT EXISTS quiesce_refused ( refused_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, id BIGINT UNSIGNED NOT NULL, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3), reason VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, refused_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='outbox rows that the Quiesce relay cannot accept'
CREATE TABLE IF NOT EXISTS quiesce_fence ( id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY, probe TINYINT NOT NULL DEFAULT 0, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='fences of transactions that Quiesce was told of before'
CREATE TABLE early_removed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_removed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_removing (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_removing VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_spared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_spared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_users (name VARCHAR(20) PRIMARY KEY, n INT)
INSERT INTO early_users VALUES ('ann', 0)
CREATE TABLE early_slugs (slug VARCHAR(255) CHARACTER SET utf8mb4 PRIMARY KEY, n INT)
INSERT INTO early_slugs VALUES (REPEAT('語', 250), 0)
TRUNCATE early_users
CREATE TABLE late_values (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_values VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_removed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_removed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_removing (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_removing VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_spared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_spared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_users (name VARCHAR(20) PRIMARY KEY, n INT)
INSERT INTO late_users VALUES ('ann', 0)
CREATE TABLE late_slugs (slug VARCHAR(255) CHARACTER SET utf8mb4 PRIMARY KEY, n INT)
INSERT INTO late_slugs VALUES (REPEAT('語', 250), 0)
TRUNCATE late_users
