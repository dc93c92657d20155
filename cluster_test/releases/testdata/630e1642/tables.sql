CREATE TABLE early_packed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_packed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_current (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_current VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_gained (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_gained VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_compared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_compared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_moved (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_moved VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_shared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_shared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_mistyped (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_mistyped VALUES (1, 'First'), (2, 'Second')
CREATE TABLE early_truncated (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_truncated VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE early_joined (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_joined VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE early_triggered (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_triggered VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE early_sharded_0 (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_sharded_0 VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE early_sharded_1 (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO early_sharded_1 VALUES (21, 'Last')
CREATE TABLE early_excluded (id INT PRIMARY KEY, title VARCHAR(20), salary INT)
INSERT INTO early_excluded VALUES (1, 'First', 70001), (2, 'Second', 70002)
CREATE TABLE early_reformatted (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO early_reformatted SELECT id, 5 FROM early_truncated
CREATE TABLE early_misspelled (id INT PRIMARY KEY, slug VARCHAR(20) NOT NULL UNIQUE)
INSERT INTO early_misspelled VALUES (1, 'lamp')
TRUNCATE early_truncated
TRUNCATE early_joined
RENAME TABLE early_joined TO early_away
RENAME TABLE early_away TO early_joined
TRUNCATE early_sharded_1
ALTER TABLE early_gained ADD banned BOOL NOT NULL DEFAULT 0
ALTER TABLE early_reformatted MODIFY price DECIMAL(12,2)
UPDATE early_mistyped SET title = 'Changed' WHERE id = 1
CREATE TABLE early_ballast (id VARCHAR(200) PRIMARY KEY) CHARSET utf8mb4
CREATE TABLE late_packed (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_packed VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_current (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_current VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_gained (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_gained VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_compared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_compared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_moved (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_moved VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_shared (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_shared VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_mistyped (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_mistyped VALUES (1, 'First'), (2, 'Second')
CREATE TABLE late_truncated (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_truncated VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE late_joined (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_joined VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE late_triggered (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_triggered VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE late_sharded_0 (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_sharded_0 VALUES (1, 'First'), (2, 'Second'), (3, 'More'), (4, 'More'), (5, 'More'), (6, 'More'), (7, 'More'), (8, 'More'), (9, 'More'), (10, 'More'), (11, 'More'), (12, 'More'), (13, 'More'), (14, 'More'), (15, 'More'), (16, 'More'), (17, 'More'), (18, 'More'), (19, 'More'), (20, 'More')
CREATE TABLE late_sharded_1 (id INT PRIMARY KEY, title VARCHAR(20))
INSERT INTO late_sharded_1 VALUES (21, 'Last')
CREATE TABLE late_excluded (id INT PRIMARY KEY, title VARCHAR(20), salary INT)
INSERT INTO late_excluded VALUES (1, 'First', 70001), (2, 'Second', 70002)
CREATE TABLE late_reformatted (id INT PRIMARY KEY, price DOUBLE)
INSERT INTO late_reformatted SELECT id, 5 FROM late_truncated
CREATE TABLE late_misspelled (id INT PRIMARY KEY, slug VARCHAR(20) NOT NULL UNIQUE)
INSERT INTO late_misspelled VALUES (1, 'lamp')
TRUNCATE late_truncated
TRUNCATE late_joined
RENAME TABLE late_joined TO late_away
RENAME TABLE late_away TO late_joined
TRUNCATE late_sharded_1
ALTER TABLE late_gained ADD banned BOOL NOT NULL DEFAULT 0
ALTER TABLE late_reformatted MODIFY price DECIMAL(12,2)
UPDATE late_mistyped SET title = 'Changed' WHERE id = 1
