// A web server named `sshd` stands in for SSH, inside a test host's network namespace.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "../kubernetes/cluster.ts";
import { collect } from "../test-hosts.ts";

const skip = kubeClusterUnavailable() ?? false;

const standIn = `
const [name, port] = process.argv.slice(1);
process.title = name;
require("node:http").createServer((_, response) => response.end(name)).listen(port, () => console.log("listening"));
process.stdin.resume().on("end", () => process.exit());
`;

const loadBalancer = `
apiVersion: v1
kind: Service
metadata: {name: ssh}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 22, targetPort: 80}]}
`;

t.test("a host's programs keep their ports", { skip, timeout: 400_000 }, async (t) => {
  const cluster = await KubeCluster.start(t, 1);
  const { hosts, watch, directory } = cluster;
  /** Starts a program of the host, and returns a function that stops it. Throws if its port is taken. */
  const listen = async (name: string, port: number) => {
    const child = hosts.open(1, [process.execPath, "-e", standIn, name, `${port}`]);
    const ended = collect(child);
    await Promise.race([
      once(child.stdout, "data"),
      ended.then((result) => outputOf([name], result)),
    ]);
    return async () => {
      child.stdin.end();
      await ended;
    };
  };
  const up = (name: string, ports: Record<string, unknown[]>, ...flags: string[]) => {
    const services = Object.entries(ports).map(([service, own]) => [
      service,
      { image: "skein-test/web:1", ports: own },
    ]);
    const file = join(directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ name, services: Object.fromEntries(services) }));
    return hosts.skein(1, "up", "--no-wait", "-f", file, ...flags);
  };
  const untilServed = (port: number) =>
    watch.until(`a container answers on port ${port}`, 90_000, async () => {
      const [sample] = await hosts.request([{ host: hosts.address(1), port }], 1);
      return sample?.body?.trim().endsWith(" 1") === true;
    });
  const untilReported = (...patterns: RegExp[]) =>
    watch.until(`the status has ${patterns.join(", ")}`, 90_000, async () => {
      const { stdout } = await hosts.skein(1, "status", "--json");
      return patterns.every((pattern) => pattern.test(stdout));
    });

  const stopSsh = await listen("sshd", 22);
  t.match(await up("git", { web: ["22:80"] }), {
    status: 7,
    stderr: /skein owner set port 22\/tcp git/,
  });
  t.match(await cluster.tryKubectl(["apply", "-f", "-"], loadBalancer), {
    status: 1,
    stderr: /reserved for SSH/,
  });
  await cluster.skein("owner", "reserve", "port", "9300");
  t.match(await up("git", { web: ["9300:80"] }), { status: 7, stderr: /an admin has reserved it/ });

  // SSH moves, and an admin gives its old port away.
  await listen("sshd", 2200);
  await cluster.skein("owner", "set", "port", "22", "git");
  t.match(await up("git", { web: ["22:80"] }), { status: 0 });
  await untilReported(/On m1, port 22\/tcp, wanted by service git\/web, is the host's SSH port/);
  await stopSsh();
  await untilServed(22);
  t.match(await up("blog", { web: ["2200:80"] }), { status: 7, stderr: /the SSH port of m1/ });

  // A token asks for taken ports: a single one, one in a large range, and one in mode host.
  const taken = [9100, 10_500, 9200];
  for (const port of taken) await listen("exporter", port);
  const tokenFile = join(directory, "token");
  const token = await cluster.skein("token", "create", "--role", "deploy", "-n", "shop");
  writeFileSync(tokenFile, token, { mode: 0o600 });
  const services = {
    web: ["9100:80", "9101:80", "10000-11100:10000-11100"],
    agent: [{ target: 80, published: 9200, mode: "host" }],
  };
  const asToken = ["--host", hosts.address(1), "--token-file", tokenFile];
  outputOf(["up"], await up("shop", services, ...asToken));
  const remedies = taken.map((port) => new RegExp(`skein owner set port ${port}/tcp shop`));
  await untilReported(...remedies);

  await hosts.kill(1);
  await hosts.start(1);
  hosts.startDaemon(1);
  await untilServed(9101);
  await untilReported(...remedies);
  for (const port of taken) {
    const restart = listen("exporter", port).then((stop) => stop());
    await t.resolves(restart, `port ${port} is free although Skein started first`);
  }
  await cluster.skein("owner", "set", "port", "9100", "shop");
  await untilServed(9100);

  const backup = join(directory, "backup.json");
  await cluster.skein("backup", backup, "--no-secrets");
  await cluster.skein("ns", "rm", "git", "--yes");
  for (const port of ["22", "9300"]) await cluster.skein("owner", "release", "port", port);
  await cluster.skein("restore", "--detach", backup);
  const owners = await cluster.skein("owner", "ls");
  t.match(owners, /22\/tcp +git \(assigned\) +git\/web/, "a restore brings back assignments");
  t.match(owners, /9300\/tcp +\(reserved\)/, "and reservations");
});
