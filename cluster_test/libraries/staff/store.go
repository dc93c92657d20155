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
}

func ordered(db *gorm.DB) *gorm.DB { return db.Order("id") }

func (s store) user(ctx context.Context, key byID) (u user, err error) {
	err = s.orm.WithContext(ctx).Preload("Roles", ordered).Preload("Roles.Rights", ordered).First(&u, key.ID).Error
	return u, err
}

func (s store) page(ctx context.Context, key byPage) (page []article, err error) {
	err = s.orm.WithContext(ctx).Joins("Author").Order("title, articles.id").Limit(pageSize).Offset(key.Page*pageSize).
		Find(&page, "category_id = ?", key.CategoryID).Error
	return page, err
}

func (s store) tree(ctx context.Context, key byID) (tree []branch, err error) {
	err = s.sql.SelectContext(ctx, &tree, `WITH RECURSIVE below AS (
			SELECT id, name FROM departments WHERE id = ? UNION SELECT d.id, d.name FROM below b JOIN departments d ON d.parent_id = b.id)
		SELECT id, name, (SELECT COUNT(*) FROM users WHERE department_id = below.id) AS members FROM below ORDER BY id`, key.ID)
	return tree, err
}

func (s store) holders(ctx context.Context, key byName) (n int, err error) {
	err = s.sql.QueryRowContext(ctx, `SELECT COUNT(DISTINCT user_id) FROM user_roles u, role_rights r
		WHERE u.role_id = r.role_id AND right_id IN (SELECT id FROM rights WHERE name = ?)`, key.Name).Scan(&n)
	return n, err
}

func (s store) write(ctx context.Context, r *rand.Rand) error {
	db := s.orm.WithContext(ctx)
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
