import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Services and jobs that end, on a real engine. Each start adds its name to a file. */

const skip = testHostsUnavailable() ?? false;

t.test("finished work runs again only on request", { skip, timeout: 280_000 }, async (t) => {
  await using hosts = await TestHosts.start(1);
  const watch = new ClusterObserver(t, hosts, [1]);
  await watch.startCluster();
  const directory = shortDirectory(t);
  const at = (name: string) => join(directory, name);
  const starts = () => readFileSync(at("starts"), "utf8").trim().split("\n").sort().join(" ");
  const program = (name: string, line: string) => ({
    image: "skein-test/web:1",
    entrypoint: ["/bin/sh", "-c", `echo ${name} >> /out/starts; ${line}`],
    volumes: [`${directory}:/out`],
  });
  const skein = (...args: readonly string[]) => hosts.skein(1, ...args);
  const up = async (name: string, services: object) => {
    const file = { name, services, secrets: { key: { external: true } } };
    writeFileSync(at("compose.yaml"), JSON.stringify(file));
    return await skein("up", "-f", at("compose.yaml"));
  };
  const setSecret = async (value: string) => {
    writeFileSync(at("key"), value);
    return await skein("secret", "set", "--yes", "key", at("key"));
  };
  const succeeds = ({ status, stdout, stderr }: Awaited<ReturnType<typeof skein>>) =>
    t.equal(status, 0, stdout + stderr);

  succeeds(await setSecret("one"));
  const services = {
    seed: { ...program("seed", "true"), secrets: ["key"] },
    load: { ...program("load", "true"), secrets: ["key"], deploy: { mode: "replicated-job" } },
    worker: program("worker", 'trap "exit 0" TERM; sleep 999 & wait'),
  };
  succeeds(await up("shop", services));
  t.equal(starts(), "load seed worker");

  const worker = hosts.docker(1, "ps", "-q", "--filter", "name=worker").stdout.trim();
  hosts.docker(1, "stop", worker);
  await watch.until("the stopped worker runs again", 30_000, () => /worker worker/.test(starts()));

  succeeds(await setSecret("two"));
  t.equal(starts(), "load seed worker worker", "after a new secret value");

  writeFileSync(at("phrase"), "correct horse battery staple");
  const backup = [at("backup.json"), "--passphrase-file", at("phrase")];
  succeeds(await skein("backup", ...backup));
  succeeds(await skein("down", "-n", "shop", "--yes"));
  const restored = await skein("restore", ...backup);
  succeeds(restored);
  t.match(restored.stderr, "skein job run shop/load");
  t.equal(starts(), "load seed worker worker worker", "after a restore");
  succeeds(await skein("start", "shop/seed"));
  succeeds(await skein("job", "run", "shop/load"));
  t.equal(starts(), "load load seed seed worker worker worker", "on request");
  succeeds(await up("shop", services));
  t.equal(starts(), "load load seed seed seed worker worker worker", "up runs only the service");

  writeFileSync(at("starts"), "");
  const limited = { bad: { ...program("bad", "exit 3"), restart: "on-failure:2" } };
  t.equal((await up("other", limited)).status, 1);
  await watch.until("an alert says that it gave up", 60_000, async () =>
    (await skein("status")).stdout.includes("gave up after 2 restarts"),
  );
  t.equal(starts(), "bad bad bad");
});
