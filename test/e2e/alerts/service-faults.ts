import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { machine } from "node:os";
import { join } from "node:path";
import type { Test } from "tap";
import { certificateCrypto } from "../../../src/features/certificates/io/mint.ts";
import { program, rests, type Scene } from "./scene.ts";

/** Each fault has its own namespace, so that they can run concurrently on three nodes. */
export type Fault = {
  readonly name: string;
  readonly isQuick?: true;
  readonly run: (t: Test, scene: Scene) => Promise<void>;
};

const deploying = (deploy: object) => program(rests, { deploy });
const updating = (action: string) => ({
  deploy: { replicas: 2, update_config: { monitor: "2s", failure_action: action } },
});

export const serviceFaults: readonly Fault[] = [
  {
    name: "reserving more CPUs than any node has raises no_place",
    isQuick: true,
    run: async (t, scene) => {
      const reserving = (cpus: string) =>
        deploying({ replicas: 3, resources: { reservations: { cpus } } });
      await scene.up("big", { web: reserving("1000") });
      const item = await scene.tells(t, {
        object: "service/big/web",
        reason: "no_place",
        cause: /^All 3 tasks are pending: each reserves 1000 CPUs, and the largest node/,
        remedy: /^Reserve less/,
      });
      t.equal(item.tasks, 3);
      await scene.up("big", { web: reserving("0.01") });
      await scene.isOver(t, item);
    },
  },
  {
    name: "exceeding max_replicas_per_node raises no_place",
    isQuick: true,
    run: async (t, scene) => {
      const placement = { max_replicas_per_node: 1 };
      await scene.up("many", { web: deploying({ replicas: 5, placement }) });
      const item = await scene.tells(t, {
        object: "service/many/web",
        reason: "no_place",
        cause: /^2 of 5 tasks are pending: .* max_replicas_per_node/,
      });
      await scene.act(item, /^Scale to 3$/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a constraint on a missing label raises no_place",
    run: async (t, scene) => {
      const constraints = ["node.platform.os == linux", "node.labels.disk == ssd"];
      await scene.up("label", { db: deploying({ placement: { constraints } }) });
      const item = await scene.tells(t, {
        object: "service/label/db",
        reason: "no_place",
        cause: /no node meets the constraint node\.labels\.disk == ssd\.$/,
        remedy: /the label disk=ssd/,
      });
      await scene.act(item, /^Label n\d$/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a constraint on another architecture raises no_place",
    run: async (t, scene) => {
      const on = (is: string) => deploying({ placement: { constraints: [`node.platform.${is}`] } });
      await scene.up("arch", { web: on("arch == s390x") });
      const item = await scene.tells(t, {
        object: "service/arch/web",
        reason: "no_place",
        cause: /no node meets the constraint node\.platform\.arch == s390x/,
        remedy: /^Change the constraints/,
      });
      await scene.up("arch", { web: on(`arch == ${machine()}`) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "a program that exits after a second raises crash_loop",
    isQuick: true,
    run: async (t, scene) => {
      const deploy = { replicas: 2 };
      await scene.up("dies", { web: program("sleep 1; echo no database; exit 3", { deploy }) });
      const item = await scene.tells(t, {
        object: "service/dies/web",
        reason: "crash_loop",
        cause: /^Both tasks keep exiting with code 3, after printing "no database"\.$/,
      });
      await scene.up("dies", { web: deploying(deploy) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "a one-shot program that is restarted raises crash_loop",
    run: async (t, scene) => {
      await scene.up("once", { setup: program("true") });
      const item = await scene.tells(t, {
        object: "service/once/setup",
        reason: "crash_loop",
        cause: /^Its task keeps exiting with code 0\.$/,
        remedy: /set restart: "no"/,
      });
      await scene.up("once", { setup: program("true", { restart: "no" }) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "a failure without a restart policy raises task_failed",
    run: async (t, scene) => {
      const flag = join(scene.directory, "failed-flag");
      const line = `test -e ${flag} && ${rests}; exit 4`;
      await scene.up("failed", { web: program(line, { restart: "no" }) });
      const item = await scene.tells(t, {
        object: "service/failed/web",
        reason: "task_failed",
        cause: /^Its task exited with code 4\.$/,
      });
      writeFileSync(flag, "");
      await scene.act(item, /Restart/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a misspelled image raises image_unavailable",
    run: async (t, scene) => {
      await scene.up("typo", { web: { ...program(rests), image: "/bin/shh" } });
      const item = await scene.tells(t, {
        object: "service/typo/web",
        reason: "image_unavailable",
        cause:
          /^Its task cannot start on \S+: .*\/bin\/shh is neither a directory nor an executable/,
      });
      await scene.up("typo", { web: program(rests) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "a published port in use on one node raises port_closed",
    isQuick: true,
    run: async (t, scene) => {
      const other = createServer().listen(18_072, scene.node(2).address);
      t.teardown(() => void other.close());
      await once(other, "listening");
      await scene.up("port", { web: serving(80, { ports: ["18072:80"] }) });
      const item = await scene.tells(t, {
        object: "node/n2",
        reason: "port_closed",
        cause:
          /^On n2, port 18072 .*wanted by service port\/web\b.*, is taken by another process\.$/,
        remedy: /^Stop that process/,
      });
      t.equal(item.namespace, "port");
      other.close();
      await scene.isOver(t, item);
    },
  },
  {
    name: "a program that ignores its published port raises not_listening",
    run: async (t, scene) => {
      const ports = ["18073:80"];
      await scene.up("deaf", { web: program(rests, { ports }) });
      const item = await scene.tells(t, {
        object: "service/deaf/web",
        reason: "not_listening",
        cause: /^Its task does not listen on port 80/,
      });
      await scene.up("deaf", { web: serving(80, { ports }) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "a failing health check raises unhealthy",
    run: async (t, scene) => {
      const flag = join(scene.directory, "healthy-flag");
      const test = ["CMD-SHELL", `test -e ${flag} || { echo no flag; exit 1; }`];
      const healthcheck = { test, interval: "1s", retries: 1 };
      await scene.up("sick", { web: program(rests, { healthcheck }) });
      const item = await scene.tells(t, {
        object: "service/sick/web",
        reason: "unhealthy",
        cause: /^Its task fails the health check: the command ended with exit code 1\. no flag\.$/,
      });
      writeFileSync(flag, "");
      await scene.isOver(t, item);
    },
  },
  {
    name: "an update that fails and pauses raises update_failed",
    isQuick: true,
    run: async (t, scene) => {
      await scene.up("paused", { web: program(rests, updating("pause")) });
      await scene.serves("paused/web", 2);
      await scene.up("paused", { web: program("echo bad flag; exit 2", updating("pause")) });
      const item = await scene.tells(t, {
        object: "service/paused/web",
        reason: "update_failed",
        severity: "warning",
        cause: /^The update to revision 2 is paused: (?:its|a) new task .* "bad flag"\.$/,
        remedy: /^2 old tasks are still serving/,
      });
      await scene.act(item, /Roll back/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "an update that fails and rolls back raises update_rolled_back",
    run: async (t, scene) => {
      await scene.up("back", { web: program(rests, updating("rollback")) });
      await scene.serves("back/web", 2);
      await scene.up("back", { web: program("echo bad flag; exit 2", updating("rollback")) });
      const item = await scene.tells(t, {
        object: "service/back/web",
        reason: "update_rolled_back",
        severity: "warning",
        cause: /^The update to revision 2 was rolled back: a new task exited .* "bad flag"\.$/,
      });
      await scene.act(item, /Show changes/);
      await scene.up("back", { web: program(rests, updating("rollback")) });
      await scene.isOver(t, item);
    },
  },
  {
    name: "an update whose rollback also fails raises update_failed",
    run: async (t, scene) => {
      const flag = join(scene.directory, "down-flag");
      const update_config = { monitor: "2s", failure_action: "rollback", order: "stop-first" };
      const version = (number: number) =>
        program(`test -e ${flag} && { echo no database; exit ${number}; }; ${rests}`, {
          deploy: { update_config },
        });
      await scene.up("twice", { web: version(1) });
      await scene.serves("twice/web");
      writeFileSync(flag, "");
      await scene.up("twice", { web: version(2) });
      const told = { object: "service/twice/web", reason: "update_failed" };
      await scene.tells(t, {
        ...told,
        cause: /^The update to revision 2 failed, and so did the rollback to revision 1: its new/,
        remedy: /^The previous revision fails too/,
      });
      rmSync(flag);
      const item = await scene.tells(t, {
        ...told,
        severity: "warning",
        cause: /so did the rollback to revision 1: a new task exited .* "no database"\.$/,
      });
      await scene.act(item, /Finish rollback/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a manually paused update raises update_waits",
    run: async (t, scene) => {
      const deploy = { replicas: 2, update_config: { monitor: "1s", delay: "1h" } };
      await scene.up("held", { web: deploying(deploy) });
      await scene.serves("held/web", 2);
      await scene.type("skein restart -d held/web && skein rollout pause held/web");
      const item = await scene.tells(t, {
        object: "service/held/web",
        reason: "update_waits",
        severity: "warning",
        cause: /^The restart was paused manually\.$/,
      });
      await scene.up("held", { web: deploying({ ...deploy, update_config: { monitor: "1s" } }) });
      await scene.act(item, /Resume/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a job with a missing program raises job_failed",
    run: async (t, scene) => {
      const image = join(scene.directory, "no-program");
      const deploy = { mode: "replicated-job", restart_policy: { max_attempts: 1 } };
      await scene.up("unstarted", { migrate: { image, deploy } });
      const item = await scene.tells(t, {
        object: "service/unstarted/migrate",
        reason: "job_failed",
        cause: /its last attempt cannot start/,
      });
      t.notOk(
        item.actions.some(({ kind }) => kind === "logs"),
        "no logs action is suggested",
      );
      const again = await scene.type("skein job run unstarted/migrate 2>&1", { statuses: [1] });
      t.match(again, "Run 2 of migrate failed");
      t.notMatch(again, "skein logs");
      writeFileSync(image, "#!/bin/sh\n", { mode: 0o755 });
      await scene.act(item, /Run again/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a failed job raises job_failed, and dependency on its dependent",
    isQuick: true,
    run: async (t, scene) => {
      const flag = join(scene.directory, "job-flag");
      const deploy = { mode: "replicated-job", restart_policy: { max_attempts: 1 } };
      await scene.up("job", {
        migrate: program(`test -e ${flag} || { echo locked; exit 7; }`, { deploy }),
        web: program(rests, {
          depends_on: { migrate: { condition: "service_completed_successfully" } },
        }),
      });
      const item = await scene.tells(t, {
        object: "service/job/migrate",
        reason: "job_failed",
        cause: /^Run 1 of the job failed: .* exited with code 7, after printing "locked"\.$/,
      });
      const waiting = await scene.tells(t, {
        object: "service/job/web",
        reason: "dependency",
        cause: /^It is waiting for migrate to complete/,
      });
      writeFileSync(flag, "");
      await scene.act(item, /Run again/);
      await scene.isOver(t, item);
      await scene.isOver(t, waiting);
    },
  },
  {
    name: "a stopped dependency raises dependency",
    run: async (t, scene) => {
      await scene.up("waits", { db: program(rests) });
      await scene.type("skein stop waits/db");
      const web = program(rests, { depends_on: ["db"] });
      const file = join(scene.directory, "waits.yaml");
      writeFileSync(file, JSON.stringify({ name: "waits", services: { db: program(rests), web } }));
      await scene.type(`skein up -d --no-deps -f ${file} web`);
      const item = await scene.tells(t, {
        object: "service/waits/web",
        reason: "dependency",
        cause: /^It is waiting for db to run, but that service is stopped\.$/,
      });
      await scene.act(item, /Start/);
      await scene.isOver(t, item);
    },
  },
  {
    name: "a custom certificate with the wrong key raises certificate",
    run: async (t, scene) => {
      const authority = await certificateCrypto.newAuthority("company");
      const sign = () => certificateCrypto.sign(authority, "own.localhost", Date.now());
      const [own, other] = [await sign(), await sign()];
      const file = (name: string, text: string) => {
        writeFileSync(join(scene.directory, name), text);
        return { file: join(scene.directory, name) };
      };
      const rule = { host: "own.localhost", port: 80, certificate: "chain", key: "key" };
      const deploy = (keyPem: string) =>
        scene.up(
          "tls",
          { web: serving(80, { "x-ingress": [rule] }) },
          { secrets: { chain: file("chain.pem", own.chainPem), key: file("key.pem", keyPem) } },
        );
      await deploy(other.keyPem);
      const item = await scene.tells(t, {
        object: "service/tls/web",
        reason: "certificate",
        cause: /^own\.localhost has no certificate: .*the key does not match the certificate/,
        hasOwnTime: true,
      });
      await scene.act(item, /Certificates/);
      await deploy(own.keyPem);
      await scene.isOver(t, item);
    },
  },
];

/** The process runtime passes the program its first port in PORT. */
function serving(port: number, rest: object): object {
  const code = `require("net").createServer().listen(process.env.PORT ?? ${port}, "127.0.0.1")`;
  return program(`exec ${process.execPath} -e '${code}'`, rest);
}
