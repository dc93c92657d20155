CREATE TABLE IF NOT EXISTS quiesce_outbox ( id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='rows for the Quiesce relay, which deletes them'
CREATE TABLE IF NOT EXISTS quiesce_refused ( refused_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, id BIGINT UNSIGNED NOT NULL, mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL, pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3), reason VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, refused_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='outbox rows that the Quiesce relay cannot accept'
CREATE TABLE IF NOT EXISTS quiesce_fence ( id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY, probe TINYINT NOT NULL DEFAULT 0, created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ) ENGINE=InnoDB COMMENT='fences of transactions that Quiesce was told of before'
CREATE TABLE early_users (id INT PRIMARY KEY, title VARCHAR(20), password_hash VARCHAR(60))
INSERT INTO early_users VALUES (1, 'First', 'hash-1'), (2, 'Second', 'hash-2')
CREATE TABLE early_guessed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_guessed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_reported (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_reported VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_slugs (slug VARCHAR(700) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_slugs VALUES (REPEAT(_utf8mb4 0xF09F9880, 700), 'Long')
CREATE TABLE late_users (id INT PRIMARY KEY, title VARCHAR(20), password_hash VARCHAR(60))
INSERT INTO late_users VALUES (1, 'First', 'hash-1'), (2, 'Second', 'hash-2')
CREATE TABLE late_guessed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_guessed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_reported (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_reported VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_slugs (slug VARCHAR(700) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_slugs VALUES (REPEAT(_utf8mb4 0xF09F9880, 700), 'Long')
