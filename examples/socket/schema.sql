-- The table to which the three examples write.
CREATE DATABASE IF NOT EXISTS shop;
CREATE TABLE shop.reports (id INT PRIMARY KEY, runs INT NOT NULL DEFAULT 0, fence_token BIGINT UNSIGNED NOT NULL DEFAULT 0);
INSERT INTO shop.reports (id) VALUES (1);
