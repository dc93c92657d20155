CREATE TABLE early_respelled (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_respelled VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE early_rechecked (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO early_rechecked VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
ALTER TABLE early_respelled MODIFY login VARBINARY(20) NOT NULL
CREATE TABLE late_respelled (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_respelled VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
CREATE TABLE late_rechecked (id INT PRIMARY KEY, login VARCHAR(20) NOT NULL UNIQUE, title VARCHAR(20))
INSERT INTO late_rechecked VALUES (1, 'ann', 'First'), (2, 'bob', 'Second')
ALTER TABLE late_respelled MODIFY login VARBINARY(20) NOT NULL
