package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/jmoiron/sqlx"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

const (
	ids      = 4 // of each table but that of the articles
	pageSize = 3
)

type user struct {
	ID           int
	Name         string
	Settings     map[string]any `gorm:"serializer:json"`
	DepartmentID int
	Roles        []role `gorm:"many2many:user_roles"`
}

type role struct {
	ID     int
	Name   string
	Rights []right `gorm:"many2many:role_rights"`
}

type right struct {
	ID   int
	Name string
}

type article struct {
	ID, CategoryID, AuthorID int
	Title                    string
	Author                   *user
}

type branch struct {
	ID, Members int
	Name        string
}

type byID struct {
	ID int `uri:"id"`
}

type byName struct {
	Name string `uri:"name"`
}

type byPage struct {
	CategoryID int `uri:"category"`
	Page       int `uri:"page"`
}

type store struct {
	orm *gorm.DB
	sql *sqlx.DB

	users   reader[byID, user]
	pages   reader[byPage, []article]
	bylines reader[byID, user]
}

type txKey struct{}

// db returns the transaction of the context if there is one, as transaction managers do.
func (s *store) db(ctx context.Context) *gorm.DB {
	if tx, open := ctx.Value(txKey{}).(*gorm.DB); open {
		return tx.WithContext(ctx)
	}
	return s.orm.WithContext(ctx)
}

func ordered(db *gorm.DB) *gorm.DB { return db.Order("id") }

func (s *store) user(ctx context.Context, key byID) (u user, err error) {
	err = s.db(ctx).Preload("Roles", ordered).Preload("Roles.Rights", ordered).First(&u, key.ID).Error
	return u, err
}

func (s *store) page(ctx context.Context, key byPage) (page []article, err error) {
	_, _ = s.users(ctx, byID{1}) // gives a lineage to a type that the released SDK caches too
	err = s.db(ctx).Joins("Author").Order("title, articles.id").Limit(pageSize).Offset(key.Page*pageSize).
		Find(&page, "category_id = ?", key.CategoryID).Error
	return page, err
}

func (s *store) tree(ctx context.Context, key byID) (tree []branch, err error) {
	err = s.sql.SelectContext(ctx, &tree, `WITH RECURSIVE below AS (
			SELECT id, name FROM departments WHERE id = ? UNION SELECT d.id, d.name FROM below b JOIN departments d ON d.parent_id = b.id)
		SELECT id, name, (SELECT COUNT(*) FROM users WHERE department_id = below.id) AS members FROM below ORDER BY id`, key.ID)
	return tree, err
}

func (s *store) holders(ctx context.Context, key byName) (n int, err error) {
	err = s.sql.QueryRowContext(ctx, `SELECT COUNT(DISTINCT user_id) FROM user_roles u, role_rights r
		WHERE u.role_id = r.role_id AND right_id IN (SELECT id FROM rights WHERE name = ?)`, key.Name).Scan(&n)
	return n, err
}

// byline returns the author of an article from the cache of users.
func (s *store) byline(ctx context.Context, key byID) (user, error) {
	var a article
	if err := s.db(ctx).First(&a, key.ID).Error; err != nil {
		return user{}, err
	}
	return s.users(ctx, byID{a.AuthorID})
}

// desk reads two caches deep.
func (s *store) desk(ctx context.Context, key byID) ([]role, error) {
	author, err := s.bylines(ctx, key)
	return author.Roles, err
}

// transact makes a change, reads the caches in its transaction, and commits two times out of three.
func (s *store) transact(ctx context.Context, r *rand.Rand) error {
	tx := s.orm.WithContext(ctx).Begin()
	defer tx.Rollback()
	ctx = context.WithValue(ctx, txKey{}, tx)
	if err := s.write(ctx, r); err != nil {
		return err
	}

	// These reads only get the chance to cache uncommitted rows.
	_, _ = s.bylines(ctx, byID{1 + r.IntN(2)})
	_, _ = s.pages(ctx, byPage{CategoryID: 1})
	if r.IntN(3) == 0 {
		return nil
	}
	return tx.Commit().Error
}

func (s *store) write(ctx context.Context, r *rand.Rand) error {
	db := s.db(ctx)
	upsert := db.Clauses(clause.OnConflict{UpdateAll: true})
	a, b, text := 1+r.IntN(ids), 1+r.IntN(ids), fmt.Sprint("text ", r.IntN(1000))
	switch r.IntN(6) {
	case 0:
		return upsert.Create(&user{ID: a, Name: text, DepartmentID: b, Settings: map[string]any{text: []any{r.Float64(), nil, true}}}).Error
	case 1:
		return db.Model(&user{ID: a}).Association("Roles").Replace(&role{ID: b})
	case 2:
		return db.Model(&role{ID: a}).Association("Rights").Delete(&right{ID: b})
	case 3:
		return db.Model(&role{ID: a}).Update("name", text).Error
	case 4:
		return db.Delete(&article{}, a*b).Error
	}
	return upsert.Create(&article{ID: a * b, CategoryID: 1 + r.IntN(2), AuthorID: b, Title: text}).Error
}
