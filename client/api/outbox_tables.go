package api

// OutboxTables returns the statements that create the tables quiesce_outbox, quiesce_refused and quiesce_fence. They are the same for
// MySQL and MariaDB, and may be repeated.
func OutboxTables() []string {
	return []string{
		`CREATE TABLE IF NOT EXISTS quiesce_outbox (
  id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY,
  mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3)
) ENGINE=InnoDB COMMENT='rows for the Quiesce relay, which deletes them'`,
		`CREATE TABLE IF NOT EXISTS quiesce_refused (
  refused_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY,
  id BIGINT UNSIGNED NOT NULL,
  mapping VARCHAR(63) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  pk TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  old_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  new_key TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL,
  created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3),
  reason VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
  refused_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3)
) ENGINE=InnoDB COMMENT='outbox rows that the Quiesce relay cannot accept'`,
		`CREATE TABLE IF NOT EXISTS quiesce_fence (
  id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
  probe TINYINT NOT NULL DEFAULT 0,
  created_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3)
) ENGINE=InnoDB COMMENT='fences of transactions that Quiesce was told of before'`,
	}
}
