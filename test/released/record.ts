// `node test/released/record.ts COMMIT`: writes COMMIT.tar.br with that commit's daemons.

import { execFileSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, constants } from "node:zlib";
import { deliveryToolsPath } from "../../scripts/delivery-tools.ts";
import { shortDirectory, type TestScope } from "../e2e/directory.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { archiveOf, checkOutRelease } from "./release.ts";

await using cleanup = new AsyncDisposableStack();
const scope: TestScope = { teardown: (end) => cleanup.defer(end), comment: console.log };

const [commit = ""] = process.argv.slice(2);
const released = checkOutRelease(shortDirectory(scope), commit);
if (released === undefined) throw new Error(`Git has no commit "${commit}". Name a release.`);

// The daemons and the script need Helm and kubectl.
process.env["PATH"] = deliveryToolsPath;

const cluster = await DockerCluster.boot(scope, [released, released]);
cpSync(join(import.meta.dirname, "recording"), cluster.directory, { recursive: true });
await cluster.form("--certificate-lifetime=3650d", "--address-range=private");
console.log(await cluster.sh(1, "sh -ex populate.sh 2>&1"));

await Promise.all(cluster.numbers.map((number) => cluster.hosts.signalDaemon(number, "SIGTERM")));
for (const number of cluster.numbers) {
  await cluster.sh(
    number,
    `skein proxy --stop --socket /run/skein/proxy.sock
    docker ps --quiet | xargs --no-run-if-empty docker stop
    umount /var/lib/skein/skein-pools/*/
    mkdir m${number}
    engine=$(docker info --format '{{.DockerRootDir}}')
    cp --archive --sparse=always /var/lib/skein "$engine/volumes" m${number}
    find m${number} -type s,b -delete`,
  );
}

const tar = execFileSync("tar", ["-c", "--sparse", "--xattrs", "-C", cluster.directory, "."], {
  maxBuffer: 256 << 20,
});
// The largest window lets the second node's files refer to the first's.
const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
writeFileSync(archiveOf(commit), brotliCompressSync(tar, { params }));
