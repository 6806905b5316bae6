import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import t from "tap";
import {
  docker,
  proxySocket,
  startRegistry,
  testImage,
  whyNoDocker,
  whyNoRegistry,
} from "../../agent/runtime/docker-fixture.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { shell } from "../one-node.ts";
import { AlertCluster, sleepCommand } from "./alert-cluster.ts";

/** Injected faults that need a container engine. See `alerts.test.ts`. */

const skip = notLong ?? (await whyNoDocker()) ?? false;

function container(line: string, rest: object = {}): object {
  return { image: testImage, ...shell(line), stop_grace_period: "1s", ...rest };
}

t.test("alerts with a container engine", { skip, timeout: 900_000 }, async (t) => {
  const directory = shortDirectory(t);
  const socket = join(directory, "engine.sock");
  const engine = await proxySocket(socket);
  t.teardown(() => engine.close());
  await using cluster = new AlertCluster(directory, "127.0.205");
  await cluster.add({ runtime: "docker", variables: [`DOCKER_HOST=unix://${socket}`] });

  await t.test("a CPU limit above the node's capacity raises no alert", async (t) => {
    const deploy = { resources: { limits: { cpus: "1000" } } };
    await cluster.up("greedy", { web: container(sleepCommand, { deploy }) });
    await cluster.waitUntilServing("greedy/web");
    t.strictSame(
      cluster.seenAlerts.filter(({ namespace }) => namespace === "greedy"),
      [],
    );
    await cluster.clear();
  });

  await t.test("an externally paused container raises task_paused", async (t) => {
    await cluster.up("frozen", { web: container(sleepCommand) });
    await cluster.waitUntilServing("frozen/web");
    const [task] = cluster.mirror.rows("tasks");
    await docker("pause", await docker("ps", "-q", "--filter", `label=skein.task=${task?.id}`));
    const alert = await cluster.expectAlert(t, {
      object: "service/frozen/web",
      reason: "task_paused",
      cause: /^Its task was paused externally on n1, and gets no requests\.$/,
    });
    await cluster.runAction(alert, /Unpause on n1/);
    await cluster.expectCleared(t, alert);
  });

  await t.test("exceeding the memory limit raises out_of_memory", async (t) => {
    const line = `dd if=/dev/zero of=/dev/null bs=48M count=1 && ${sleepCommand}`;
    const limited = (memory: string) =>
      container(line, { deploy: { resources: { limits: { memory } } }, memswap_limit: memory });
    await cluster.up("hungry", { web: limited("16M") });
    const alert = await cluster.expectAlert(t, {
      object: "service/hungry/web",
      reason: "out_of_memory",
      cause: /^Its task keeps being killed for exceeding the memory limit of 16 MiB\.$/,
      remedy: /^Raise deploy\.resources\.limits\.memory/,
    });
    await cluster.up("hungry", { web: limited("128M") });
    await cluster.expectCleared(t, alert);
  });

  await t.test("a host port in use raises start_failed", async (t) => {
    const other = createServer().listen(0, "127.0.0.1");
    t.teardown(() => void other.close());
    await once(other, "listening");
    const { port } = other.address() as AddressInfo;
    const ports = [{ target: 80, published: port, host_ip: "127.0.0.1", mode: "host" }];
    await cluster.up("taken", { web: container("exec httpd -f", { ports }) });
    const alert = await cluster.expectAlert(t, {
      object: "service/taken/web",
      reason: "start_failed",
      cause: new RegExp(`^Its task cannot start: port ${port} is in use on n1\\.$`),
      remedy: /^Free it/,
    });
    other.close();
    await cluster.expectCleared(t, alert);
  });

  await t.test("a private image raises image_unavailable", { skip: whyNoRegistry() }, async (t) => {
    await using registry = await startRegistry();
    const login = `Basic ${btoa("deploy:sesame")}`;
    const gate = createServer((incoming, response) => {
      const { method, url: path, headers } = incoming;
      if (headers.authorization !== login) {
        response.writeHead(401, { "www-authenticate": 'Basic realm="shop"' }).end();
        return;
      }
      const onward = request({ host: "127.0.0.1", port: registry.port, method, path, headers });
      onward.on("response", (got) =>
        got.pipe(response.writeHead(got.statusCode ?? 502, got.headers)),
      );
      incoming.pipe(onward).on("error", () => response.destroy());
    }).listen(0, "127.0.0.1");
    t.teardown(() => gate.close().closeAllConnections());
    await once(gate, "listening");
    const pushed = `127.0.0.1:${registry.port}/web:1`;
    const image = `127.0.0.1:${(gate.address() as AddressInfo).port}/web:1`;
    await docker("tag", testImage, pushed);
    await docker("push", pushed);
    await docker("rmi", pushed);
    t.teardown(() => docker("rmi", "-f", image).catch(() => undefined));
    await cluster.up("private", { web: { ...container(sleepCommand), image } });
    const alert = await cluster.expectAlert(t, {
      object: "service/private/web",
      reason: "image_unavailable",
      cause: /^Its task cannot start: the image \S+\/web:1 cannot be pulled: .*credentials/,
      remedy: /add credentials/,
    });
    const command = alert.actions.find(({ label }) => label === "Log in")?.command;
    // On a terminal, the command would prompt for these.
    await cluster.run(`echo sesame | ${command} -u deploy --password-stdin`);
    await cluster.expectCleared(t, alert);
    await cluster.clear();
  });

  await t.test("a missing export directory raises node_warning", async (t) => {
    const exports = join(directory, "exports");
    const volumes = { data: { "x-export": { cron: "* * * * *", directory: exports } } };
    await cluster.up(
      "saved",
      { db: container(sleepCommand, { volumes: ["data:/data"] }) },
      { volumes },
    );
    const alert = await cluster.expectAlert(t, {
      object: "node/n1",
      reason: "node_warning",
      severity: "warning",
      cause:
        /^The last export of the volume saved_data has failed; the directory \S+ does not exist/,
    });
    await cluster.expectDoctorFinding(
      t,
      alert,
      /^problem: n1: the last export .* The directory \S+ does not exist/m,
    );
    mkdirSync(exports);
    await cluster.expectCleared(t, alert);
    await cluster.clear();
    await cluster.run("skein volume rm --yes saved_data");
  });

  await t.test("an unresponsive engine raises engine_silent", async (t) => {
    engine.cut();
    t.teardown(() => engine.restore());
    const alert = await cluster.expectAlert(t, {
      object: "node/n1",
      reason: "engine_silent",
      cause: /^The container engine on n1 is not responding: no new tasks are scheduled there/,
      remedy: /^Restart the container engine on n1/,
    });
    t.match(
      cluster.seenAlerts.find(({ id }) => id === alert.id),
      { severity: "warning", cause: /if this continues/, since: alert.since },
      "a warning comes before failover",
    );
    await cluster.expectDoctorFinding(
      t,
      alert,
      /^problem: The container engine on n1 is not responding/m,
    );
    engine.restore();
    await cluster.expectCleared(t, alert);
  });
});
