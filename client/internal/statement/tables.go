package statement

import (
	"slices"
	"strings"
)

// Table is a table as a query names it. Database is "" for the connection's own.
type Table struct {
	Database, Name string
	IsProcedure    bool // the query calls it, and its tables are unknown
}

// Tables returns the tables that a query reads, each once. It leaves out common table expressions and the server's own databases.
func Tables(query string) []Table {
	s := scanner{tokens: tokenize(query), scopes: []scope{{}}}
	for ; s.at < len(s.tokens); s.at++ {
		s.step()
	}
	return s.tables
}

// clause is a part of a query.
type clause uint8

const (
	inOther clause = iota // also the arguments of a function, where FROM names no table
	inWith
	inSelect
	inFrom
)

// scope is the state within one pair of parentheses.
type scope struct {
	clause    clause
	wantsName bool // of a table, or after WITH of an expression
	recursive bool
	defining  string   // the expression whose body is being read
	defined   []string // the expressions that hide tables
}

type scanner struct {
	tokens []token
	at     int
	scopes []scope // the innermost one is last
	tables []Table
}

func (s *scanner) peek(offset int) token {
	if at := s.at + offset; at >= 0 && at < len(s.tokens) {
		return s.tokens[at]
	}
	return token{}
}

func (s *scanner) step() {
	here := &s.scopes[len(s.scopes)-1]
	if s.peek(-1).keyword == "FOR" && s.peek(0).name != "" { // an index hint such as FOR JOIN, or a lock
		return
	}

	switch s.peek(0).keyword {
	case "(":
		s.open(here)
	case ")":
		s.scopes = s.scopes[:max(1, len(s.scopes)-1)]
	case "WITH":
		here.enter(inWith)
	case "RECURSIVE":
		here.recursive = true
	case "SELECT":
		here.enter(inSelect)
	case "FROM":
		if here.clause == inSelect {
			here.enter(inFrom)
		}
	case "TABLE":
		here.enter(inFrom)
	case ",", "JOIN", "STRAIGHT_JOIN":
		here.enter(here.clause)
	case "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "VALUES", "DUAL", ";":
		here.enter(inOther)
	case "OF": // MEMBER OF and AS OF stand among the joins
		if s.peek(-2).keyword == "FOR" {
			here.enter(inOther)
		}
	case "CALL":
		s.takeProcedure()
	case "LATERAL":
	default:
		s.takeName(here)
	}
}

// enter begins a clause, or its next item.
func (c *scope) enter(next clause) {
	if c.defining != "" {
		c.defined = append(c.defined, c.defining)
	}
	c.defining = ""
	c.clause = next
	c.wantsName = next == inWith || next == inFrom
}

// open begins a scope. In the place of a table, parentheses have further tables or a subquery.
func (s *scanner) open(outer *scope) {
	var inner scope
	switch {
	case outer.clause == inFrom && outer.wantsName:
		inner.enter(inFrom)
	case outer.clause == inWith && s.peek(-1).keyword == ")": // the main query follows the last expression
		outer.enter(inOther)
	}
	outer.wantsName = false
	s.scopes = append(s.scopes, inner)
}

func (s *scanner) takeName(here *scope) {
	name, wanted := s.peek(0).name, here.wantsName
	here.wantsName = false
	switch {
	case !wanted || name == "":
	case here.clause == inWith && here.recursive:
		here.defined = append(here.defined, name)
	case here.clause == inWith:
		here.defining = name
	case s.peek(1).keyword == ".":
		s.add(Table{Database: name, Name: s.peek(2).name})
	case s.peek(1).keyword != "(" && !s.isDefined(name): // JSON_TABLE is a function
		s.add(Table{Name: name})
	}
}

func (s *scanner) takeProcedure() {
	procedure := Table{Name: s.peek(1).name, IsProcedure: true}
	if s.peek(2).keyword == "." {
		procedure.Database = procedure.Name
		procedure.Name = s.peek(3).name
	}
	s.add(procedure)
}

func (s *scanner) isDefined(name string) bool {
	return slices.ContainsFunc(s.scopes, func(c scope) bool {
		return slices.ContainsFunc(c.defined, func(defined string) bool { return strings.EqualFold(defined, name) })
	})
}

var serverDatabases = []string{"information_schema", "mysql", "performance_schema", "sys"}

func (s *scanner) add(table Table) {
	if table.Name != "" && !slices.Contains(s.tables, table) && !slices.Contains(serverDatabases, strings.ToLower(table.Database)) {
		s.tables = append(s.tables, table)
	}
}
