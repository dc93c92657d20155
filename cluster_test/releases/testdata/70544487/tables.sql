CREATE TABLE early_packed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO early_packed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE early_rekeyed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO early_rekeyed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE early_narrowed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO early_narrowed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE early_ended (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO early_ended VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE early_topics (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO early_topics VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
UPDATE early_ended SET title = 'Changed' WHERE id = 1
UPDATE early_packed SET title = 'Changed' WHERE id < 3
UPDATE early_rekeyed SET title = 'Changed' WHERE id < 3
UPDATE early_rekeyed SET title = 'Changed' WHERE id = 3
ALTER TABLE early_narrowed DROP COLUMN fax
CREATE TABLE late_packed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO late_packed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE late_rekeyed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO late_rekeyed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE late_narrowed (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO late_narrowed VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE late_ended (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO late_ended VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
CREATE TABLE late_topics (id INT PRIMARY KEY, category INT NOT NULL, title VARCHAR(20), fax VARCHAR(20), KEY (category))
INSERT INTO late_topics VALUES (1, 7, 'First', '555'), (2, 7, 'Second', '556'), (3, 8, 'Third', '557')
UPDATE late_ended SET title = 'Changed' WHERE id = 1
UPDATE late_packed SET title = 'Changed' WHERE id < 3
UPDATE late_rekeyed SET title = 'Changed' WHERE id < 3
UPDATE late_rekeyed SET title = 'Changed' WHERE id = 3
ALTER TABLE late_narrowed DROP COLUMN fax
