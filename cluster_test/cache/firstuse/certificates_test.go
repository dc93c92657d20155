package firstuse

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// useTLS gives MySQL and a further Redis a certificate each. In the shell, $TM and $TR are then their URLs, which name files in the
// folder mine by relative paths. That Redis demands a certificate of its clients.
func (u *user) useTLS() {
	ofMySQL, ofRedis := services.NewCertificates(u.t), services.NewCertificates(u.t)
	u.servers.StopMySQL()
	u.servers.StartMySQLWith("--ssl-ca="+ofMySQL.Cert, "--ssl-cert="+ofMySQL.Cert, "--ssl-key="+ofMySQL.Key)
	port := freePort(u.t)
	services.OwnRedis(u.t, "--tls-port", port, "--tls-cert-file", ofRedis.Cert, "--tls-key-file", ofRedis.Key, "--tls-ca-cert-file", ofRedis.Cert)
	u.Must(u.t, `mkdir mine; cp -r "$1" mine/m; cp -r "$2" mine/r`, filepath.Dir(ofMySQL.Cert), filepath.Dir(ofRedis.Cert))
	files := "?ssl-ca=mine/?/cert.pem&ssl-cert=mine/?/cert.pem&ssl-key=mine/?/key.pem"
	u.Shell = u.With("TM=mysql://admin:"+escapedPassword+"@"+u.addr+"/shop"+strings.ReplaceAll(files, "/?/", "/m/"),
		"TR=rediss://127.0.0.1:"+port+strings.ReplaceAll(files, "/?/", "/r/"))
}

// asService gives the folder credentials the files that systemd copies from the folder $1, which stands for /etc/quiesce. $2 is
// the unit. The script first runs the commands that the file said has, with the folder etc in place of /etc.
const asService = `rm -rf etc credentials; mkdir etc credentials; cp -a "$1" etc/quiesce
	grep -E '^    (mkdir|ln) ' said | sed "s| /etc/| $PWD/etc/|g" | bash -e
	cat "$2" etc/systemd/system/quiesce-node.service.d/*.conf | sed -n 's/^LoadCredential=//p' | while IFS=: read -r name path; do
		cp ".$path" "credentials/$name"
	done`

func TestInit_AServiceGetsEveryFileThatAnAddressNames(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.useTLS()
	u.createDatabases("billing")
	u.want(`quiesce-node init made --service --yes --mysql "$TM" --redis "$TR" --nodes 127.0.0.1,127.0.0.2,127.0.0.3`, 0, "daemon-reload")
	u.want(`quiesce-node add made --yes --mysql "${TM/shop/billing}"`, 0, "daemon-reload")
	u.want(`quiesce-node add made --redis "$TR" --name second | tee said`, 0, "daemon-reload")
	u.Must(t, "rm -r mine")
	u.want("find made -perm /077 | wc -l", 0, "0")
	for _, id := range []string{"n1", "n2", "n3"} {
		u.Must(t, asService, "made/"+id, filepath.Join(harness.Root(t), "deploy/systemd/quiesce-node.service"))
		u.want("rm -r etc made/"+id+"; quiesce-node check credentials/node.yaml | grep -cE '^ok +(sources|targets)'", 0, "8")
	}
}

func TestInit_ACopyOfTheFolderHasEveryFileThatAnAddressNames(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.useTLS()
	u.want(`quiesce-node init made --yes --mysql "$TM" --redis "$TR" --port `+freePort(t), 0, "mysql.main.ca.pem", "redis.cache.key.pem")
	u.want(`quiesce-node add made --redis "$TR" --name second`, 0)
	u.want(`rm -r mine; mv made 'R&D %41'; quiesce-node check 'R&D %41/node.yaml'`, 0)

	// A connection without TLS reads no file.
	u.want(`quiesce-node init plain --yes --mysql "$M?ssl-mode=DISABLED&ssl-ca=absent" --redis "$R" --port `+freePort(t), 0)
}
