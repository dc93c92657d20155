CREATE TABLE early_inactive (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_inactive VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_rekeyed (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_rekeyed VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_converted (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_converted VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_altered (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_altered VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_asking (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_asking VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_answered (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_answered VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_rechecked (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_rechecked VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_missed (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_missed VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_truncated (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_truncated VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
TRUNCATE early_asking
TRUNCATE early_answered
ALTER TABLE early_converted MODIFY id VARCHAR(20)
ALTER TABLE early_inactive DROP COLUMN login
ALTER TABLE early_rekeyed DROP PRIMARY KEY, ADD PRIMARY KEY (id, login)
TRUNCATE early_truncated
UPDATE early_missed SET title = 'Third' WHERE id = 1
ALTER TABLE early_altered MODIFY id VARCHAR(20)
CREATE TABLE late_inactive (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_inactive VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_rekeyed (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_rekeyed VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_converted (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_converted VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_altered (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_altered VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_asking (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_asking VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_answered (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_answered VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_rechecked (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_rechecked VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_missed (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_missed VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_truncated (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_truncated VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
TRUNCATE late_asking
TRUNCATE late_answered
ALTER TABLE late_converted MODIFY id VARCHAR(20)
ALTER TABLE late_inactive DROP COLUMN login
ALTER TABLE late_rekeyed DROP PRIMARY KEY, ADD PRIMARY KEY (id, login)
TRUNCATE late_truncated
UPDATE late_missed SET title = 'Third' WHERE id = 1
ALTER TABLE late_altered MODIFY id VARCHAR(20)
