// A stopped upgrade of a cluster of 0.5, with a service for each default that 0.6 has changed.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import t, { type Test } from "tap";
import { startGitServer } from "../automation/gitops/git-server.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { outputOf } from "../e2e/kubernetes/cluster.ts";
import { relayFromNeighbour } from "../e2e/relay.ts";
import { neighbour, testHostsUnavailable } from "../e2e/test-hosts.ts";
import { databaseImage, files, sourceFile } from "./changed-defaults-05.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { releases, requireRelease } from "./release.ts";

const skip = testHostsUnavailable() ?? false;
const timeout = 900_000;
const publicAddress = "203.0.113.9";
const fromPrivate = `--interface ${neighbour.address}`;

/** The port and the flags for curl. The client has a public address by default. */
const probes = {
  web: "8080",
  database: "5432",
  databaseFromPrivate: `5432 ${fromPrivate}`,
  databaseOfSource: "5433",
  loadBalancer: "6379",
  bypass: "8081",
  internal: `8082 ${fromPrivate}`,
  office: `80 -H Host:office.test ${fromPrivate}`,
  tunnel: `80 -H Host:office.test -H X-Forwarded-For:${publicAddress} ${fromPrivate}`,
  password: "80 -H Host:login.test",
  unknownClass: "80 -H Host:class.test",
  withoutGateway: "80 -H Host:gateway.test",
};

const closed = 0;
const before = {
  ...Object.fromEntries(Object.keys(probes).map((name) => [name, 200])),
  password: 401,
};
const upgraded = { ...before, tunnel: 403 };
const deployed = { ...upgraded, database: closed, bypass: closed, internal: closed, password: 301 };

/** Waits until every node gives these HTTP statuses. */
async function expectStatuses(t: Test, cluster: DockerCluster, wanted: object): Promise<void> {
  const { hosts, numbers, watch } = cluster;
  const curl = "curl -s -m 2 --noproxy '*' -o /dev/null";
  const probe = async (number: number) => {
    const requests = Object.entries(probes).map(
      ([name, words]) => `${curl} -w '${name} %{http_code}\\n' ${hosts.address(number)}:${words} &`,
    );
    const script = `${requests.join(" ")} wait`;
    const { stdout } = await hosts.execAsync(neighbour.number, ["sh", "-c", script]);
    const lines = stdout
      .trim()
      .split("\n")
      .map((line) => line.split(" "));
    return Object.fromEntries(lines.map(([name, status]) => [name, Number(status)]));
  };
  let found: readonly object[] = [];
  const matches = async () => {
    found = await Promise.all(numbers.map(probe));
    return found.every((each) => isDeepStrictEqual(each, wanted));
  };
  const describe = () => JSON.stringify({ found, wanted });
  await watch.until("the statuses are right", 30_000, matches, { describe, pollMs: 1_000 });
  t.strictSame(found, [wanted, wanted]);
}

async function serveSource(t: Test, { hosts }: DockerCluster) {
  const server = await startGitServer(neighbour.address, "127.0.0.1");
  t.teardown(() => server[Symbol.asyncDispose]());
  const repository = await server.createRepository("wiki");
  await repository.commit({ "compose.yaml": sourceFile });
  const { url, username } = repository.https;
  await relayFromNeighbour(t, hosts, Number(new URL(url).port));
  const login = `--username=${username} --password-file=${server.root}/password`;
  return { ...repository, access: `${url} ${login} --ca-file=${server.root}/ca.pem` };
}

/** Creates the files, images, volume and addresses that the projects need. */
async function prepare(cluster: DockerCluster): Promise<void> {
  const { hosts, directory, numbers } = cluster;
  mkdirSync(join(directory, "runs"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  for (const name of ["first", "second"])
    writeFileSync(join(directory, `${name}.txt`), `the ${name} secret value`);
  const addresses = `ip address add ${publicAddress} dev lan; ip route replace 10.98.0.0/24 dev lan src ${publicAddress}`;
  outputOf([addresses], await hosts.execAsync(neighbour.number, ["sh", "-ec", addresses]));
  for (const number of numbers)
    await cluster.sh(
      number,
      `docker tag skein-test/web:1 ${databaseImage}; docker volume create cache`,
    );
  await cluster.form();
}

t.test(
  "services of 0.5 get the changed defaults at their next deploy",
  { skip, timeout },
  async (t) => {
    const released = requireRelease(shortDirectory(t), releases["0.5"]);
    const cluster = await DockerCluster.boot(t, [released, released]);
    const { numbers } = cluster;
    const run = (words: string) => cluster.sh(1, `skein ${words} 2>&1`);
    const deployAll = () => Promise.all(Object.keys(files).map((file) => run(`up -f ${file}`)));
    const inspect =
      "docker inspect -f '{{.Name}} {{.Id}} {{.State.StartedAt}}' $(docker ps -qf label=skein.task) | sort";
    const listContainers = () => Promise.all(numbers.map((number) => cluster.sh(number, inspect)));
    const countRuns = (name: string) =>
      readFileSync(join(cluster.directory, "runs", name), "utf8").split("\n").length - 1;
    const endRun = (name: string) =>
      writeFileSync(join(cluster.directory, "runs", `${name}.exit`), "");
    const expectRestart = async (name: string) => {
      const count = countRuns(name);
      endRun(name);
      await cluster.until(`${name} runs again`, async () => countRuns(name) > count);
    };

    await prepare(cluster);
    const source = await serveSource(t, cluster);
    await run("secret set key first.txt");
    await run(`source add wiki ${source.access} --self-heal`);
    await deployAll();
    await expectStatuses(t, cluster, before);
    const containers = await listContainers();
    await run("backup before.json --passphrase-file first.txt");

    await t.test("the upgrade closes no port and replaces no container", async (t) => {
      await cluster.upgrade(...numbers);
      await cluster.untilVersionRaised();
      await run("source sync wiki");
      await expectStatuses(t, cluster, upgraded);
      t.strictSame(await listContainers(), containers);
    });

    await t.test("a backup from before the upgrade conflicts only with real changes", async (t) => {
      const restore = "restore before.json --passphrase-file first.txt";
      await run(restore);
      await expectStatuses(t, cluster, upgraded);
      t.strictSame(await listContainers(), containers);
      await run("scale shop/admin=2");
      await t.rejects(run(restore), /shop\/admin already exists with a different spec/);
      await run("scale shop/admin=1");
    });

    await t.test("services keep their old defaults until they are deployed", async (t) => {
      await run("secret set key second.txt");
      await Promise.all([
        expectRestart("seed"),
        expectRestart("limited").then(() => expectRestart("limited")),
        run("restart shop/db"),
        run("scale shop/admin=2").then(() => run("scale shop/admin=1")),
      ]);
      await expectStatuses(t, cluster, upgraded);
      t.equal(countRuns("load"), 1, "a secret starts no finished job");
    });

    await t.test("the next deploy names each new default and its remedy", async (t) => {
      const running = await listContainers();
      const output = (await deployAll()).join("\n");
      for (const notice of [
        /~ shop\/db +public access to private ports removed/,
        /shop\/db .*private networks.*`0\.0\.0\.0:5432:5432`/,
        /shop\/admin .*private networks.*`0\.0\.0\.0:8081:80`/,
        /new default applies to shop\/hidden .*add a network that is not internal/,
        /new default applies to shop\/login .*`https_redirect: false`/,
        /new default applies to store\/reader .*order: stop-first`/,
        /new default applies to work\/seed .*`restart: always`/,
        /new default applies to work\/limited .*remove the number/,
      ])
        t.match(output, notice);
      await expectStatuses(t, cluster, deployed);
      t.strictSame(await listContainers(), running, "no container is replaced");
    });

    await t.test("finished work then stays finished", async (t) => {
      const count = countRuns("seed");
      endRun("seed");
      await expectRestart("limited");
      const attempts = countRuns("limited");
      endRun("limited");
      await cluster.until("seed is complete", async () =>
        /seed.*complete/.test(await run("ls -n work")),
      );
      await cluster.until("limited has given up", async () =>
        /^broken +work\/limited.*\n.*\n.*gave up after 1 restart/m.test(await run("status")),
      );
      t.equal(countRuns("seed"), count);
      t.equal(countRuns("limited"), attempts);
    });

    await t.test("the lines that the deploy has named restore the old behavior", async (t) => {
      const text = (files["shop.yaml"] ?? "")
        .replaceAll(/"(5432:5432|8081:80)"/g, '"0.0.0.0:$1"')
        .replace('["inner"]', '["inner","default"]')
        .replace('"login.test"', '"login.test","https_redirect":false');
      writeFileSync(join(cluster.directory, "shop.yaml"), text);
      await run("up -f shop.yaml");
      await expectStatuses(t, cluster, upgraded);
    });

    await t.test("a commit gives the service of a Git source its new default", async (t) => {
      await source.commit({
        "compose.yaml": sourceFile.replace('"ports"', '"labels":{"a":"b"},"ports"'),
      });
      await run("source sync wiki");
      t.match(
        await run("source status wiki"),
        /wiki\/db .*private networks.*`0\.0\.0\.0:5433:5432`/,
      );
      await expectStatuses(t, cluster, { ...upgraded, databaseOfSource: closed });
    });

    await t.test("a change gives a Kubernetes object its new default", async (t) => {
      const text = (files["kube.yaml"] ?? "")
        .replace("{port: 6379}", "{name: redis, port: 6379}")
        .replace("[gateway.test]", "[gateway.test, other.test]");
      writeFileSync(join(cluster.directory, "kube.yaml"), text);
      const output = await run("up -f kube.yaml");
      t.match(output, /Service kube\/cache.*private networks.*skein\.internal\/public/);
      t.match(output, /HTTPRoute kube\/site.*Gateway kube\/edge/);
      const changed = { databaseOfSource: closed, loadBalancer: closed, withoutGateway: 404 };
      await expectStatuses(t, cluster, { ...upgraded, ...changed });
    });
  },
);
