package main

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	seedRows   = 5_000 // in each table at the beginning
	warehouses = 4     // so few that each of their rows changes all the time
	orderLines = 7
	linesApart = 10 // the ids of an order's lines begin at this multiple of its own
)

// table is one of the shop's tables, whose columns are of the types that an ORM makes.
type table struct {
	name    string
	columns string // between id and the times
	seed    string // values for those in row n
}

var tables = []table{
	{"customers", "name VARCHAR(100) NOT NULL, email VARCHAR(191) NOT NULL, active TINYINT(1) NOT NULL, born DATE, spent DECIMAL(14,2) NOT NULL",
		"CONCAT('Zoë Müller ', n), CONCAT('customer', n, '@example.com'), 1, '1990-05-17', 0"},
	{"products", "sku CHAR(12) NOT NULL, title LONGTEXT NOT NULL, price DECIMAL(10,2) NOT NULL, weight DOUBLE, sold INT UNSIGNED NOT NULL",
		"CONCAT('SKU-', n), CONCAT('Enamel mug with a lid, holds 350 ml, pattern ', n), 12.50, 0.35, 0"},
	{"stock", "product_id BIGINT UNSIGNED NOT NULL, quantity INT NOT NULL, shelf VARCHAR(16) NOT NULL", "n, 1000000, CONCAT('A-', n % 40)"},
	{"warehouses", "city VARCHAR(64) NOT NULL, revenue DECIMAL(16,2) NOT NULL", "'Kraków', 0"},
	{"orders", "customer_id BIGINT UNSIGNED NOT NULL, status ENUM('new','paid','sent') NOT NULL, total DECIMAL(12,2) NOT NULL, note TEXT",
		"n, 'sent', 87.50, NULL"},
	{"order_lines", "order_id BIGINT UNSIGNED NOT NULL, product_id BIGINT UNSIGNED NOT NULL, quantity SMALLINT NOT NULL, price DECIMAL(10,2) NOT NULL, KEY (order_id)",
		"n, n, 1, 12.50"},
	{"payments", "order_id BIGINT UNSIGNED NOT NULL, amount DECIMAL(12,2) NOT NULL, reference BINARY(16) NOT NULL, paid_at TIMESTAMP NULL",
		"n, 87.50, UNHEX(MD5(n)), NOW()"},
	{"carts", "customer_id BIGINT UNSIGNED NOT NULL, content TEXT NOT NULL", "n, 'seven mugs'"},
}

func tableNames() (names []string) {
	for _, t := range tables {
		names = append(names, t.name)
	}
	return names
}

// createShop creates and fills the tables.
func createShop(ctx context.Context, servers *stores.Pair) error {
	numbers := make([]string, seedRows)
	for i := range numbers {
		numbers[i] = fmt.Sprintf("(%d)", i+1)
	}
	statements := []string{services.MarkerTable, "CREATE TABLE numbers (n INT PRIMARY KEY)", "INSERT INTO numbers VALUES " + strings.Join(numbers, ",")}
	for _, t := range tables {
		statements = append(statements,
			"CREATE TABLE "+t.name+" (id BIGINT UNSIGNED PRIMARY KEY, "+t.columns+", created_at DATETIME(3), updated_at DATETIME(3)) CHARSET utf8mb4",
			"INSERT INTO "+t.name+" SELECT n, "+t.seed+", NOW(3), NOW(3) FROM numbers",
			"ANALYZE TABLE "+t.name)
	}
	for _, statement := range statements {
		if err := servers.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// purchase returns the statements of the transaction that places an order. Each changes one row, and none only reads. They lock
// rows in the same order in each transaction.
func purchase(order int) []string {
	random := rand.New(rand.NewPCG(uint64(order), 0))
	customer := 1 + random.IntN(seedRows)
	products := make([]int, orderLines)
	for i := range products {
		products[i] = 1 + random.IntN(seedRows)
	}
	slices.Sort(products)
	const times = "NOW(3), NOW(3)"
	all := []string{
		fmt.Sprintf("UPDATE customers SET spent = spent + 87.50, updated_at = NOW(3) WHERE id = %d", customer),
		fmt.Sprintf("INSERT INTO orders VALUES (%d, %d, 'paid', 87.50, 'Please leave the parcel with the neighbours.', %s)", order, customer, times),
	}
	for i, product := range products {
		all = append(all,
			fmt.Sprintf("UPDATE stock SET quantity = quantity - 1, updated_at = NOW(3) WHERE id = %d", product),
			fmt.Sprintf("INSERT INTO order_lines VALUES (%d, %d, %d, 1, 12.50, %s)", order*linesApart+i, order, product, times))
	}
	// Carts come and go. That of an earlier order is certainly committed by now.
	cart := fmt.Sprintf("INSERT INTO carts VALUES (%d, %d, 'two mugs', %s)", order, customer, times)
	if order%2 == 0 {
		cart = fmt.Sprintf("DELETE FROM carts WHERE id = %d", order-seedRows+1)
	}
	return append(all, cart,
		fmt.Sprintf("INSERT INTO payments VALUES (%d, %[1]d, 87.50, UNHEX(MD5(%[1]d)), NOW(), %s)", order, times),
		fmt.Sprintf("UPDATE products SET sold = sold + 1, updated_at = NOW(3) WHERE id = %d", products[0]),
		fmt.Sprintf("UPDATE warehouses SET revenue = revenue + 87.50, updated_at = NOW(3) WHERE id = %d", 1+order%warehouses))
}

// commit runs statements in one transaction, and returns how many it has sent, with those that begin and end it.
func commit(ctx context.Context, db *sql.DB, statements []string) (sent int, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }() // it does nothing after the commit
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return 0, fmt.Errorf("%s: %w", statement, err)
		}
	}
	return len(statements) + 2, tx.Commit()
}
