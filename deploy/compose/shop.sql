-- A table to cache, and the nodes' accounts. For a real database, quiesce source tables prints narrower grants.
CREATE DATABASE shop;
CREATE TABLE shop.orders (id INT PRIMARY KEY, item VARCHAR(100) NOT NULL, status VARCHAR(20) NOT NULL);
INSERT INTO shop.orders VALUES (1, 'lamp', 'new'), (2, 'chair', 'new');

CREATE USER quiesce_read IDENTIFIED BY 'trial';
GRANT SELECT ON shop.* TO quiesce_read;
GRANT PROCESS ON *.* TO quiesce_read;
CREATE USER quiesce_outbox IDENTIFIED BY 'trial';
GRANT SELECT, INSERT, DELETE, TRIGGER, REFERENCES ON shop.* TO quiesce_outbox;
GRANT PROCESS ON *.* TO quiesce_outbox;
