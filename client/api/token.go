package api

import "time"

// NewToken creates an access token. The client draws the secret (32 random bytes) and keeps it; the cluster receives
// only its hash. The token is then qt1.ID.SECRET, with the id from the answer and the secret in base64url.
type NewToken struct {
	Name   string   `json:"name" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$" patternDescription:"1 to 63 characters of a-z, 0-9, dot, underscore and hyphen" doc:"For people and the audit log"`
	Rights []string `json:"rights" minItems:"1" maxItems:"64" doc:"LEVEL:NAME each, with a level of read, use, operate or admin"`
	Hash   string   `json:"hash" pattern:"^[0-9a-f]{64}$" patternDescription:"64 hexadecimal digits" doc:"SHA-256 of the secret's bytes"`

	ClusterKey string `json:"cluster_key,omitempty" pattern:"^([A-Za-z0-9_-]{8}|none)$" patternDescription:"the first 8 characters of a pin, or none" doc:"The cluster key whose pin the token is handed out with. It is only recorded, to show which tokens end with that key"`
}

// NoClusterKey is the cluster key of a token without a pin.
const NoClusterKey = "none"

// SetTokenRights replaces the rights of a token.
type SetTokenRights struct {
	Rights []string `json:"rights" minItems:"1" maxItems:"64" doc:"LEVEL:NAME each, with a level of read, use, operate or admin"`
}

// RenewToken adds a secret to a token. The old secret stays valid until it is ended.
type RenewToken struct {
	Hash string `json:"hash" pattern:"^[0-9a-f]{64}$" patternDescription:"64 hexadecimal digits" doc:"SHA-256 of the new secret's bytes"`

	ClusterKey string `json:"cluster_key,omitempty" pattern:"^([A-Za-z0-9_-]{8}|none)$" patternDescription:"the first 8 characters of a pin, or none" doc:"The cluster key whose pin the token is handed out with. It is only recorded, to show which tokens end with that key"`
}

// TokenVersion is the answer to requests that change a token.
type TokenVersion struct {
	ID      string `json:"id" doc:"The second part of the token"`
	Version uint64 `json:"version" doc:"Of its permissions"`
}

// Token is an access token without its secret.
type Token struct {
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	Rights  []string      `json:"rights" doc:"LEVEL:NAME each"`
	Version uint64        `json:"version" doc:"Of its permissions"`
	Created time.Time     `json:"created" doc:"By the clock of the node that took the request"`
	Secrets []TokenSecret `json:"secrets" doc:"Oldest first; two while the token is being renewed"`
	Index   uint64        `json:"index"`
}

// TokenSecret describes a secret without showing it.
type TokenSecret struct {
	Created time.Time `json:"created" doc:"By the clock of the node that took the request"`

	ClusterKey string `json:"cluster_key,omitempty" doc:"The cluster key whose pin it was handed out with, or none; absent if that was not recorded"`
}

// Tokens is a page of access tokens.
type Tokens struct {
	Page
	Tokens []Token `json:"tokens" doc:"In the order of their ids"`
}

// TestToken checks whether a token may send a request.
type TestToken struct {
	Method string `json:"method" enum:"GET,POST,PUT,PATCH,DELETE" doc:"Of the request"`
	Path   string `json:"path" maxLength:"1024" doc:"Such as /v1/locks/acquire"`
	Name   string `json:"name,omitempty" maxLength:"256" doc:"The lock, service, mapping, source or target; absent: everything"`
}

// TokenVerdict is the answer to TestToken.
type TokenVerdict struct {
	Allowed bool   `json:"allowed" doc:"The token has the required permission"`
	Needs   string `json:"needs" doc:"The required permission; empty if none is required"`
	Reason  string `json:"reason" doc:"For people"`
}
