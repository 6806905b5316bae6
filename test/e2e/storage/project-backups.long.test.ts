// Backs up WordPress from its unchanged file, while a client adds and deletes uploads. Its database
// is on one node and its uploads on another. SKEIN_ROUNDS=N sets the number of backups.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { isInstalled, longPackagesMissing } from "../../../scripts/test-tools.ts";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { maxWholeFiles } from "../../../src/features/volumes/io/databases/sqlite-overlay.ts";
import { assert } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { loadImages, m1, Stack } from "../stacks/stack.ts";

const skip =
  notLong ??
  clusterUnavailable() ??
  longPackagesMissing() ??
  (!isInstalled("restic") && "needs restic");
const rounds = Number(process.env["SKEIN_ROUNDS"] ?? 20);
const timeout = 3_600_000;
t.setTimeout(timeout);

const browser = `curl -b jar -c jar --connect-to ::${m1}:`;
const site = "http://blog.test";
const password = "correct-horse";
const database = "blog_db_data";

/** Each turn adds an upload, and deletes the one of five turns ago. It ends when `stop` exists. */
function loadScript(nonce: string, directory: string): string {
  const media = `curl -b jar --connect-to ::${m1}: -H 'X-WP-Nonce: ${nonce}' '${site}/?rest_route=/wp/v2/media'`;
  return `ids=(); n=0
    until [ -e ${directory}/stop ]; do
      n=$((n + 1)); echo "knit row $n" >upload.txt
      ids[n]=$(${media} -F "file=@upload.txt;filename=upload-$n.txt" | grep -o '^{"id":[0-9]*' | cut -d: -f2)
      [ $n -le 5 ] || ${media}"/\${ids[n - 5]}&force=true" -X DELETE >/dev/null
      echo $n >${directory}/turns
    done`;
}

t.test("each row in a backup of WordPress has its upload", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t, { firstDaemon: [] });
  const { directory, hosts } = cluster;
  await loadImages(cluster, ["blog"]);
  const stack = Stack.copy(t, cluster, "blog");
  await stack.skein("up", "db");
  const [dbHost] = await stack.findHosts("db");
  await cluster.skein("node", "cordon", `m${dbHost}`);
  await stack.skein("up");
  await cluster.skein("node", "uncordon", `m${dbHost}`);
  const [webHost] = await stack.findHosts("wordpress");
  assert(dbHost && webHost && dbHost !== webHost, "the services are on two nodes");
  await stack.expectOutput(
    `${browser} '${site}/wp-admin/install.php?step=2' -d weblog_title=Yarns -d user_name=ada \
      -d admin_password=example -d admin_password2=example -d admin_email=ada@blog.test`,
    "Success!",
  );
  await stack.runClient(`${browser} ${site}/wp-login.php -d log=ada -d pwd=example`);
  const nonce = await stack.runClient(
    `${browser} '${site}/wp-admin/admin-ajax.php?action=rest-nonce'`,
  );

  const repository = join(directory, "backups");
  mkdirSync(repository);
  writeFileSync(join(directory, "secret"), `RESTIC_PASSWORD=${password}\n`);
  await cluster.skein("secret", "set", "backup", join(directory, "secret"));
  const turnedOn = await hosts.skein(
    1,
    "backup",
    "--to",
    repository,
    "--secret=backup",
    "--cron=@yearly",
  );
  t.comment(turnedOn.stderr + turnedOn.stdout);
  t.equal(turnedOn.status, 0);

  writeFileSync(join(directory, "turns"), "0");
  const load = stack.runClient(loadScript(nonce, directory)).catch(String);
  const readTurns = () => Number(readFileSync(join(directory, "turns"), "utf8"));
  const awaitTurns = (count: number) => {
    const target = readTurns() + count;
    const ended = load.then((output) => assert(false, `the client has ended: ${output}`));
    return Promise.race([
      ended,
      until("the client has made more uploads", () => readTurns() >= target),
    ]);
  };
  const restic = (...args: readonly string[]) =>
    cluster.run(
      1,
      "env",
      `RESTIC_PASSWORD=${password}`,
      "restic",
      "--no-cache",
      "--no-lock",
      "--repo",
      repository,
      ...args,
    );
  /** Starts MariaDB on the backup's files, without Skein. */
  const readRows = async ({ id }: BackupView) => {
    await restic("restore", id, "--target=/run/copy");
    const query = `SELECT meta_value FROM wordpress.wp_postmeta WHERE meta_key = "_wp_attached_file" INTO OUTFILE "/tmp/rows";`;
    const script = `echo '${query}' | mariadbd --user=root --bootstrap >/tmp/log 2>&1 || cat /tmp/log; cat /tmp/rows`;
    const files = await cluster.run(1, "find", "/run/copy", "-name", "ibdata1", "-printf", "%h");
    const options = [
      "--rm",
      "--network=none",
      `--volume=${files}:/var/lib/mysql`,
      "--entrypoint=sh",
    ];
    const rows = await cluster.run(
      1,
      "docker",
      "run",
      ...options,
      "skein-test/mariadb:1",
      "-ec",
      script,
    );
    await cluster.run(1, "rm", "-r", "/run/copy");
    return rows.trim().split("\n");
  };
  const backUp = async () => {
    const { status, stdout, stderr } = await stack.trySkein(
      "volume",
      "backup",
      "./uploads",
      "--json",
    );
    assert(status === 0, stderr);
    const { backups }: { backups: BackupView[] } = JSON.parse(stdout);
    const [uploads] = backups;
    const db = backups.find(({ volume }) => volume === database);
    assert(uploads && db, "the backup has the whole project");
    const [rows, listing] = await Promise.all([readRows(db), restic("ls", uploads.id)]);
    return { backups, uploads, rows, listing: `${listing}\n` };
  };
  type Taken = Awaited<ReturnType<typeof backUp>>;
  const findLacking = ({ rows }: Taken, { listing }: Taken) =>
    rows.filter((row) => !listing.includes(`/${row}\n`));

  await awaitTurns(6);
  const taken: Taken[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const isLarge = round > rounds / 2;
    if (round === Math.floor(rounds / 2) + 1) {
      const fill = `cd wp-content/uploads; mkdir old; cd old; seq ${maxWholeFiles} | xargs touch`;
      await stack.skein("exec", "wordpress", "sh", "-ec", fill);
    }
    const backup = await backUp();
    taken.push(backup);
    const { rows, uploads, backups } = backup;
    t.ok(rows.length >= 5, `backup ${round} has ${rows.at(-1)} and the rows before it`);
    t.strictSame(findLacking(backup, backup), [], `each has its file, read as ${uploads.method}`);
    t.equal(new Set(backups.map(({ set, atMs }) => `${set} ${atMs}`)).size, 1, "with one time");
    // The links to many files have their later contents, so they are never of one instant.
    t.match(uploads.consistency, isLarge ? /^ordered$/ : /^(?:instant|ordered)$/);
    await awaitTurns(1);
  }
  t.ok(
    taken.some(({ uploads }) => uploads.consistency === "instant"),
    "the nodes pause together",
  );
  for (const host of [dbHost, webHost])
    t.comment(`pauses of m${host} in ms: ${hosts.daemonLog(host).match(/(?<=pauseMs\W+)\d+/g)}`);
  const [first, second] = taken;
  assert(first && second, "there are two rounds");
  t.not(findLacking(second, first).length, 0, "the check finds uploads from before the database");
  t.not(findLacking(first, second).length, 0, "and uploads from after it");
  writeFileSync(join(directory, "stop"), "");
  t.equal(await load, "", "no request has failed");

  await hosts.kill(webHost);
  const partial = await hosts.skein(dbHost, "volume", "backup", "blog/");
  t.match(partial, {
    status: 7,
    stdout: `backed up ${database} from m${dbHost}`,
    stderr: /the backup is partial, since it lacks .*uploads/,
  });
});
