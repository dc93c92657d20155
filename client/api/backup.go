package api

import "encoding/json"

// ContentBackup is the media type of a backup, in GET /v1/cluster/backup and POST /v1/cluster/restore.
const ContentBackup = "application/octet-stream"

// BackupBytesMax is the largest backup that a node reads. A state of the largest size fits into it.
const BackupBytesMax = 1 << 30

// Reasons why a restore is refused. A refused restore changes nothing.
const (
	CodeBackupDamaged   Code = "backup_damaged"
	CodeBackupNewer     Code = "backup_newer"
	CodeTokensExhausted Code = "tokens_exhausted"
	CodeRestoreRunning  Code = "restore_running"
	CodeBackupForeign   Code = "backup_foreign"
	CodeStateUnsaved    Code = "state_unsaved"
)

// BackupInfo describes what a backup holds. The file is a line with its format, this struct as a line of JSON, the
// data, and the SHA-256 of everything before it (32 bytes). So it can be inspected with head and checked with
// sha256sum.
type BackupInfo struct {
	Cluster  string `json:"cluster" doc:"Id of the backup's cluster"`
	Name     string `json:"name,omitempty" doc:"Of that cluster, if it has one"`
	WallMs   uint64 `json:"wall_ms,omitempty" doc:"When it was taken, in Unix time"`
	NowMs    uint64 `json:"now_ms" doc:"Cluster time"`
	Revision uint64 `json:"revision"`
	Token    uint64 `json:"token" doc:"Last issued token"`
	Digest   string `json:"digest" doc:"Of the state"`
}

// Restored is the answer to POST /v1/cluster/restore.
type Restored struct {
	DryRun   bool       `json:"dry_run" doc:"Nothing was changed"`
	Index    uint64     `json:"index" doc:"Revision of the restored state"`
	Token    uint64     `json:"token" doc:"All tokens that are issued from now on are greater"`
	Backup   BackupInfo `json:"backup"`
	AgeMs    uint64     `json:"age_ms,omitempty" doc:"How long ago the backup was taken"`
	Saved    string     `json:"saved,omitempty" doc:"Path of the replaced state, which was saved as a backup"`
	SavedOn  string     `json:"saved_on,omitempty" doc:"Node with that file"`
	Sessions int        `json:"sessions" doc:"In the backup; each has its full TTL from now on"`
	Locks    int        `json:"locks" doc:"Grants in the backup"`
	Events   int        `json:"events" doc:"Pending events in the backup"`

	AccessTokensTaken   int `json:"access_tokens_taken,omitempty" doc:"Access tokens of the backup that the cluster did not have, and has now"`
	AccessTokensLeftOut int `json:"access_tokens_left_out,omitempty" doc:"Access tokens of the backup that do not work in this cluster: see with_tokens"`

	Mappings int `json:"mappings,omitempty" doc:"Caches in the backup"`
	Services int `json:"services,omitempty" doc:"Services in the backup"`
	// Changes is a pointer, so that values of this type can be compared.
	Changes *RestoreChanges `json:"changes,omitempty" doc:"Absent if the caches stay as they are"`
}

// RestoreChanges lists what a restore does to the cluster's caches.
type RestoreChanges struct {
	Caches []RestoredCache `json:"caches" doc:"In the order of their names"`
}

// RestoredCache is a cache that a restore removes, brings back or changes.
type RestoredCache struct {
	Name   string          `json:"name"`
	Before json.RawMessage `json:"before,omitempty" doc:"Its mapping before the restore; absent if the restore brings it back"`
	After  json.RawMessage `json:"after,omitempty" doc:"Its mapping in the backup; absent if the restore removes it"`
}
