// An update of a database can be undone, and no image starts on files that it cannot read.

import { simulateGroups } from "../../src/features/replication/what-if/simulate-groups.ts";
import { assert, messageOf } from "../../src/lib/index.ts";
import { listDueRestorePoints } from "../../src/model/state/databases/restore-points.ts";
import type { Command } from "../../src/model/state/index.ts";
import { putSecret } from "../api/server/admission/fixture.ts";
import { spec, update } from "../automation/cluster-backup/fixtures.ts";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { storageClass } from "../features/kubernetes/storage/manifests.ts";
import { waitsOf } from "./operations.ts";
import { type Row, testParity } from "./table.ts";
import { toObjects, toServices, type Workload } from "./workload.ts";

type Database = {
  readonly image: string;
  /** The value of the override. */
  readonly forced?: string;
  readonly copies?: number;
  readonly failureAction?: "pause" | "default";
};

/** The end of an image's tag says how it behaves. */
const options: Row["options"] = {
  hasPools: true,
  behaviourOf: (image) => {
    if (image.endsWith("-crashes")) return "crashes";
    return image.endsWith("-refused") ? "is refused" : "serves";
  },
  dataRefusalOf: (image) => (image.endsWith("-unfit") ? "The files are of version 16" : undefined),
};

/** Submits a user's change, and returns its refusal or warnings. */
async function review({ api }: Workload, command: Command): Promise<string> {
  api.sync();
  const { signal } = api.deps;
  const verdict = await api.deps.deployGate.preview([command], { author: "admin", signal });
  if (verdict.refusal) return `refused: ${verdict.refusal.message}`;
  api.cluster.submit(command);
  return verdict.warnings.join();
}

async function submit(db: Workload, { image, forced, copies, failureAction = "pause" }: Database) {
  const target = /mysql|mariadb/.test(image) ? "/var/lib/mysql" : "/var/lib/postgresql/data";
  if (db.kind === "Compose") {
    const specs = toServices({
      image,
      service: { volumes: [`data:${target}`] },
      deploy: {
        labels: forced && { "skein.force-image": forced },
        update_config: failureAction === "pause" ? { failure_action: "pause" } : undefined,
      },
      file: { volumes: { data: { "x-copies": copies } } },
    });
    return await review(db, { kind: "put_services", specs, nowMs: db.cluster.now });
  }
  const container = { volumeMounts: [{ name: "data", mountPath: target }] };
  const [claim, workload] = toObjects(db.kind, { image, volume: "data", container });
  workload.metadata.annotations = forced && { "skein.internal/force-image": forced };
  await db.api.apply(claim);
  const { body, status, warnings } = await db.api.tryApply(workload);
  return status < 300 ? warnings : `refused: ${messageOf(body.message)}`;
}

/** Deploys each in turn. Returns what the last one was told. */
async function deploy(db: Workload, ...steps: readonly (string | Database)[]): Promise<string> {
  let answer = "";
  for (const step of steps) {
    assert(!answer.startsWith("refused"), answer);
    answer = await submit(db, typeof step === "string" ? { image: step } : step);
    db.run();
  }
  return answer;
}

function judge(steps: readonly (string | Database)[], expected: string): Row {
  const names = steps.map((step) =>
    typeof step === "string" ? step : Object.values(step).join(" "),
  );
  return {
    situation: `${names.join(", then ")}: ${expected}`,
    options,
    run: async (db) => {
      const answer = await deploy(db, ...steps);
      return (
        /cannot go back/.exec(answer)?.[0] ?? (answer.startsWith("refused") ? answer : "accepted")
      );
    },
    expected,
  };
}

function remove(db: Workload) {
  if (db.kind !== "Compose") return db.api.delete(db.kind, "web");
  return db.cluster.submit({ kind: "remove_services", services: [db.key] });
}

/** A Compose database is saved in this way only until its release can, from cluster version 11. */
function turnOnBackups({ cluster, kind }: Workload): void {
  if (kind === "Compose") cluster.state = { ...cluster.state, rules: 10 };
  cluster.submit(putSecret(spec.secret));
  cluster.submit(update({ kind: "configure", spec, data: { isOn: true } }));
}

function listDue({ cluster, key }: Workload) {
  const service = cluster.state.services.get(key);
  return service ? listDueRestorePoints(cluster.state, service) : [];
}

/** Answers as the node with the data does. */
function finishCopy(db: Workload, outcome: { id: string } | { error: string }): void {
  const [due] = listDue(db);
  assert(due, "a copy is due");
  const { name, kind, image, location } = due;
  const { index } = db.cluster.state;
  const result =
    "id" in outcome ? { image, index, kind, atMs: 0, ...outcome } : { image, index, ...outcome };
  db.cluster.submit({ kind: "record_restore_point", name, nodeId: location.nodeId, result });
  db.run();
}

const stateOf = (db: Workload) => [...Object.keys(db.servingImages()), ...waitsOf(db)].join(" ");
/** Without the suffix of a claim's volume. */
const commandIn = (text: string) =>
  /skein volume restore .*|No backup or snapshot/.exec(text)?.[0].replace(/-\w{12}/, "");

const waitsForFix = {
  expected: ["postgres:17-unfit", "postgres:16 data_unusable"],
  reason: "a workload is never rolled back",
  doc: "docs/how-to/update-a-service.md#failed-updates-of-kubernetes-workloads",
};

testParity([
  judge(["mariadb:10.11", "mariadb:11.4-crashes", "mariadb:10.11"], "cannot go back"),
  judge(["mariadb:11.4", "mariadb:10.11"], "cannot go back"),
  judge(["redis:7", "redis:7-alpine", "redis:7"], "accepted"),
  judge(["own-mysql:a", "own-mysql:b", "own-mysql:a"], "accepted"),
  judge(["mysql:8.0.36", "mysql:8.0.35"], "cannot go back"),
  judge(["mariadb:11.4.3", "mariadb:11.4.2"], "accepted"),
  judge(["postgres:17.2", "postgres:17.1"], "accepted"),
  judge(["mariadb:10.11", "mariadb:11.4-refused", "mariadb:10.11"], "accepted"),
  judge(["mariadb:11.4", { image: "mariadb:10.11", forced: "mariadb:10.11" }], "accepted"),
  judge(["mariadb:11.4", { image: "mariadb:10.6", forced: "mariadb:10.11" }], "cannot go back"),
  judge(["postgres:16", "postgres:17", "postgres:16"], "accepted"),
  {
    situation: "an update that the node refuses stops no task, and the next one goes ahead",
    options,
    alsoFor: ["Recreate"],
    run: async (db) => {
      await deploy(db, "postgres:16");
      const [before] = db.serving();
      await deploy(db, "postgres:17-unfit");
      const isUntouched = db.serving()[0]?.id === before?.id;
      await deploy(db, "postgres:16.1");
      return [isUntouched, stateOf(db)];
    },
    expected: [true, "postgres:16.1"],
  },
  {
    situation: "a refused update goes back, because its image has not run",
    options,
    run: async (db) => {
      for (const image of ["postgres:16", "postgres:17-unfit"])
        await deploy(db, { image, failureAction: "default" });
      return [db.cluster.state.services.get(db.key)?.spec.template.image, stateOf(db)];
    },
    expected: ["postgres:16", "postgres:16"],
    differences: { Deployment: waitsForFix, StatefulSet: waitsForFix },
  },
  {
    situation: "the override skips the node's check",
    options,
    run: async (db) => {
      const image = "postgres:17-unfit";
      await deploy(db, "postgres:16", { image, forced: image });
      return stateOf(db);
    },
    expected: "postgres:17-unfit",
  },
  {
    situation: "the data remembers its version while its service is removed",
    options,
    run: async (db) => {
      await deploy(db, "mariadb:11.4");
      await remove(db);
      db.run();
      return (await deploy(db, "mariadb:10.11")).includes("cannot go back");
    },
    expected: true,
  },
  {
    situation: "the older image is accepted once the data is restored",
    options,
    run: async (db) => {
      await deploy(db, "mariadb:10.11", "mariadb:11.4");
      const nodeId = db.serving()[0]?.nodeId;
      const [volume] = db.cluster.state.storage?.keys() ?? [];
      assert(nodeId && volume, "the database serves");
      const lock = {
        id: "1",
        holder: nodeId,
        volumes: [volume],
        nodes: [nodeId],
        purpose: "restored",
      };
      db.cluster.submit({ kind: "lock_volumes", lock });
      db.run();
      db.cluster.submit({ kind: "unlock_volumes", id: "1", home: nodeId });
      await deploy(db, "mariadb:10.11");
      return stateOf(db);
    },
    expected: "mariadb:10.11",
  },
  {
    situation: "a rollback is refused without a copy to name, and can be forced",
    options,
    run: async (db) => {
      await deploy(db, "mariadb:10.11", "mariadb:11.4");
      const command = {
        kind: "roll_back_service",
        service: db.key,
        nowMs: db.cluster.now,
      } as const;
      const refusal = await review(db, command);
      await review(db, { ...command, force: true });
      db.run();
      return [commandIn(refusal), refusal.includes("--force"), stateOf(db)];
    },
    expected: ["No backup or snapshot", true, "mariadb:10.11"],
  },
  {
    situation: "the old task serves until the backup has succeeded, also under a new leader",
    options,
    alsoFor: ["Recreate"],
    run: async (db) => {
      turnOnBackups(db);
      await deploy(db, "mariadb:10.11", "mariadb:11.4");
      const states = [stateOf(db)];
      db.cluster.changeLeader();
      finishCopy(db, { error: "The bucket is full." });
      db.run(1_000_000);
      states.push(stateOf(db));
      const alerts = new AlertHarness(db.cluster).query().map(({ cause }) => cause);
      finishCopy(db, { id: "abc" });
      return [...states, alerts.join().includes("which has failed"), stateOf(db)];
    },
    expected: ["mariadb:10.11 saving_data", "mariadb:10.11 data_unsaved", true, "mariadb:11.4"],
  },
  {
    situation: "a failed update names the backup from before it, also after a failed repair",
    options,
    run: async (db) => {
      turnOnBackups(db);
      await deploy(db, "mariadb:10.11", "mariadb:11.4-crashes");
      finishCopy(db, { id: "abc" });
      const alerts = new AlertHarness(db.cluster);
      let restarts = 3;
      alerts.record(10, () => {
        restarts += 1;
        const message = "The container exited (exit code 1).";
        for (const { id } of db.cluster.running(db.key))
          db.cluster.setStatus(id, { restarts, message, sinceMs: db.cluster.now });
      });
      const remedies = alerts.query().map(({ remedy }) => remedy);
      await deploy(db, "mariadb:11.5-crashes");
      return [commandIn(remedies.join("\n")), commandIn(await deploy(db, "mariadb:10.11"))];
    },
    expected: Array(2).fill("skein volume restore default_data --snapshot abc"),
  },
  {
    situation: "an update that follows a complete one waits for a new backup, and both are kept",
    options,
    run: async (db) => {
      turnOnBackups(db);
      await deploy(db, "mariadb:10.11", "mariadb:11.4");
      finishCopy(db, { id: "abc" });
      await deploy(db, "mariadb:11.5");
      const waiting = stateOf(db);
      finishCopy(db, { id: "def" });
      const refusals = [await deploy(db, "mariadb:11.4"), await deploy(db, "mariadb:10.11")];
      return [waiting, ...refusals.map((refusal) => commandIn(refusal)?.slice(-3))];
    },
    expected: ["mariadb:11.4 saving_data", "def", "abc"],
  },
  ...["fails", "never ends"].map(
    (what): Row => ({
      situation: `a database that is down gets its new image, with a warning, if the backup ${what}`,
      options,
      run: async (db) => {
        turnOnBackups(db);
        await deploy(db, "mariadb:10.11");
        await remove(db);
        db.run();
        const isWarned = (await deploy(db, "mariadb:11.4")).includes("even if the backup");
        const waiting = stateOf(db);
        if (what === "fails") finishCopy(db, { error: "The bucket is full." });
        else db.run(900_000);
        return [isWarned, waiting, stateOf(db)];
      },
      expected: [true, "saving_data", "mariadb:11.4"],
    }),
  ),
  {
    situation: "a stop and a start pass a backup that keeps failing",
    options,
    run: async (db) => {
      turnOnBackups(db);
      await deploy(db, "mariadb:10.11", "mariadb:11.4");
      finishCopy(db, { error: "The bucket is full." });
      for (const replicas of [0, 1]) {
        db.cluster.submit({
          kind: "scale_service",
          service: db.key,
          replicas,
          nowMs: db.cluster.now,
        });
        db.run();
        finishCopy(db, { error: "The bucket is full." });
      }
      return stateOf(db);
    },
    expected: "mariadb:11.4",
  },
  {
    situation: "data in a pool gets a snapshot instead",
    options,
    run: async (db) => {
      const isDefault = { "storageclass.kubernetes.io/is-default-class": "true" };
      const metadata = { name: "safe", annotations: isDefault };
      await db.api.apply({ ...storageClass("safe", { parameters: { copies: "2" } }), metadata });
      turnOnBackups(db);
      await submit(db, { image: "postgres:17.1", copies: 2 });
      for (let round = 0; round < 8; round += 1) {
        const { state, observations } = db.cluster;
        for (const command of simulateGroups({ state, observations, voters: 3 }))
          db.cluster.submit(command);
        db.run(5_000);
      }
      await deploy(db, { image: "postgres:17.2", copies: 2 });
      return [listDue(db)[0]?.kind, stateOf(db)];
    },
    expected: ["snapshot", "postgres:17.1 saving_data"],
  },
]);
