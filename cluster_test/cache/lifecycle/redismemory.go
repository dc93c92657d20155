package lifecycle

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const loginCount = 2_000

// logins stores the logins of an application in the Redis of the case, and returns a function that requires that all are still there.
func (s *scene) logins() (requireAll func()) {
	keys := make([]string, loginCount)
	pipe := services.GoRedis(s.redis).Pipeline()
	for i := range keys {
		keys[i] = fmt.Sprint("login:", s.table, ":", i)
		pipe.Set(s.t.Context(), keys[i], strings.Repeat("x", 200), time.Hour)
	}
	if _, err := pipe.Exec(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	return func() {
		if left := services.GoRedis(s.redis).Del(s.t.Context(), keys...).Val(); left != loginCount {
			s.t.Errorf("%d of %d logins were lost", loginCount-left, loginCount)
		}
	}
}

func (s *scene) usedMemory() int {
	used, _ := strconv.Atoi(s.redis.Info("memory", "used_memory"))
	return used
}

// limitMemory leaves Redis room for some more bytes, until the returned function is called.
func (s *scene) limitMemory(policy string, room int) (lift func()) {
	server := s.redis
	server.Do("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", s.usedMemory()+room)
	<-time.After(300 * time.Millisecond) // a batch of the leader relies on what it knows of the server for up to 250 ms
	return func() { server.Do("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "noeviction") }
}

// ballast makes Redis use so much memory that the buffers of its connections hardly count.
func (s *scene) ballast() (remove func()) {
	server := s.redis
	server.Do("SETRANGE", "ballast", 100<<20, "x")
	return func() { server.Do("DEL", "ballast") }
}

// fillRedis lowers maxmemory so that Redis is more than 90 % full, until makeRoom is called.
func (s *scene) fillRedis(policy string, room int) {
	s.makeRoom()
	remove := s.ballast()
	lift := s.limitMemory(policy, room)
	s.unfill = func() {
		lift()
		remove()
	}
}

// makeRoom undoes fillRedis.
func (w *world) makeRoom() {
	if w.unfill != nil {
		w.unfill()
		w.unfill = nil
	}
}
