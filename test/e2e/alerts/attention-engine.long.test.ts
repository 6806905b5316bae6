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
import { rests, Scene } from "./scene.ts";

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
  await using scene = new Scene(directory, "127.0.205");
  await scene.add({ runtime: "docker", variables: [`DOCKER_HOST=unix://${socket}`] });

  await t.test("a CPU limit above the node's capacity raises no alert", async (t) => {
    const deploy = { resources: { limits: { cpus: "1000" } } };
    await scene.up("greedy", { web: container(rests, { deploy }) });
    await scene.serves("greedy/web");
    t.strictSame(
      scene.shown.filter(({ namespace }) => namespace === "greedy"),
      [],
    );
    await scene.clear();
  });

  await t.test("an externally paused container raises task_paused", async (t) => {
    await scene.up("frozen", { web: container(rests) });
    await scene.serves("frozen/web");
    const [task] = scene.mirror.rows("tasks");
    await docker("pause", await docker("ps", "-q", "--filter", `label=skein.task=${task?.id}`));
    const item = await scene.tells(t, {
      object: "service/frozen/web",
      reason: "task_paused",
      cause: /^Its task was paused externally on n1, and gets no requests\.$/,
    });
    await scene.act(item, /Unpause on n1/);
    await scene.isOver(t, item);
  });

  await t.test("exceeding the memory limit raises out_of_memory", async (t) => {
    const line = `dd if=/dev/zero of=/dev/null bs=48M count=1 && ${rests}`;
    const limited = (memory: string) =>
      container(line, { deploy: { resources: { limits: { memory } } }, memswap_limit: memory });
    await scene.up("hungry", { web: limited("16M") });
    const item = await scene.tells(t, {
      object: "service/hungry/web",
      reason: "out_of_memory",
      cause: /^Its task keeps being killed for exceeding the memory limit of 16 MiB\.$/,
      remedy: /^Raise deploy\.resources\.limits\.memory/,
    });
    await scene.up("hungry", { web: limited("128M") });
    await scene.isOver(t, item);
  });

  await t.test("a host port in use raises start_failed", async (t) => {
    const other = createServer().listen(0, "127.0.0.1");
    t.teardown(() => void other.close());
    await once(other, "listening");
    const { port } = other.address() as AddressInfo;
    const ports = [{ target: 80, published: port, host_ip: "127.0.0.1", mode: "host" }];
    await scene.up("taken", { web: container("exec httpd -f", { ports }) });
    const item = await scene.tells(t, {
      object: "service/taken/web",
      reason: "start_failed",
      cause: new RegExp(`^Its task cannot start: port ${port} is in use on n1\\.$`),
      remedy: /^Free it/,
    });
    other.close();
    await scene.isOver(t, item);
  });

  await t.test("a private image raises image_unavailable", { skip: whyNoRegistry() }, async (t) => {
    await using registry = await startRegistry();
    const login = `Basic ${btoa("deploy:sesame")}`;
    const gate = createServer((asked, answer) => {
      const { method, url: path, headers } = asked;
      if (headers.authorization !== login) {
        answer.writeHead(401, { "www-authenticate": 'Basic realm="shop"' }).end();
        return;
      }
      const onward = request({ host: "127.0.0.1", port: registry.port, method, path, headers });
      onward.on("response", (got) =>
        got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers)),
      );
      asked.pipe(onward).on("error", () => answer.destroy());
    }).listen(0, "127.0.0.1");
    t.teardown(() => gate.close().closeAllConnections());
    await once(gate, "listening");
    const pushed = `127.0.0.1:${registry.port}/web:1`;
    const image = `127.0.0.1:${(gate.address() as AddressInfo).port}/web:1`;
    await docker("tag", testImage, pushed);
    await docker("push", pushed);
    await docker("rmi", pushed);
    t.teardown(() => docker("rmi", "-f", image).catch(() => undefined));
    await scene.up("private", { web: { ...container(rests), image } });
    const item = await scene.tells(t, {
      object: "service/private/web",
      reason: "image_unavailable",
      cause: /^Its task cannot start: the image \S+\/web:1 cannot be pulled: .*credentials/,
      remedy: /add credentials/,
    });
    const command = item.actions.find(({ label }) => label === "Log in")?.command;
    // On a terminal, the command would prompt for these.
    await scene.type(`echo sesame | ${command} -u deploy --password-stdin`);
    await scene.isOver(t, item);
    await scene.clear();
  });

  await t.test("a missing export directory raises node_warning", async (t) => {
    const exports = join(directory, "exports");
    const volumes = { data: { "x-export": { cron: "* * * * *", directory: exports } } };
    await scene.up("saved", { db: container(rests, { volumes: ["data:/data"] }) }, { volumes });
    const item = await scene.tells(t, {
      object: "node/n1",
      reason: "node_warning",
      severity: "warning",
      cause:
        /^The last export of the volume saved_data has failed; the directory \S+ does not exist/,
    });
    await scene.examine(
      t,
      item,
      /^problem: n1: the last export .* The directory \S+ does not exist/m,
    );
    mkdirSync(exports);
    await scene.isOver(t, item);
    await scene.clear();
    await scene.type("skein volume rm --yes saved_data");
  });

  await t.test("an unresponsive engine raises engine_silent", async (t) => {
    engine.cut();
    t.teardown(() => engine.mend());
    const item = await scene.tells(t, {
      object: "node/n1",
      reason: "engine_silent",
      cause: /^The container engine on n1 is not responding: no new tasks are scheduled there/,
      remedy: /^Restart the container engine on n1/,
    });
    t.match(
      scene.shown.find(({ id }) => id === item.id),
      { severity: "warning", cause: /if this continues/, since: item.since },
      "a warning comes before failover",
    );
    await scene.examine(t, item, /^problem: The container engine on n1 is not responding/m);
    engine.mend();
    await scene.isOver(t, item);
  });
});
