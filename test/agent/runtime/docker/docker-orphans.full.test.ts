import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import {
  claimDataDirectory,
  hasAbandonedLocation,
  openLivenessSocket,
  resolveDataLocation,
} from "../../../../src/agent/runtime/io/data-location.ts";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { type NodeId, nodeId, silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../../src/model/spec/index.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";
import { docker, testImage, whyNoDocker } from "../docker-fixture.ts";

const skip = (await whyNoDocker()) ?? false;

const root = await mkdtemp(join(tmpdir(), "skein-home-"));
t.teardown(() => rm(root, { recursive: true }));
let nodeCount = 0;
const newNode = () => {
  nodeCount += 1;
  return nodeId(`${contractOwner.clusterId}-${nodeCount}`);
};

t.test(
  "a data location is abandoned if it is visible, and empty or owned by another node",
  async (t) => {
    const directory = join(root, "with a space", "data");
    const [before, next] = [newNode(), newNode()];
    const location = (await claimDataDirectory(directory, before)) ?? "";
    t.equal(await resolveDataLocation(directory), location);
    t.equal(await hasAbandonedLocation(before, location), false, "a stopped daemon may come back");
    await rename(directory, `${directory}.away`);
    t.equal(await hasAbandonedLocation(before, location), true);
    await claimDataDirectory(directory, next);
    t.equal(await hasAbandonedLocation(before, location), true);
    t.equal(await hasAbandonedLocation(next, location), false);
    const livenessSocket = await openLivenessSocket(before);
    t.equal(
      await hasAbandonedLocation(before, location),
      false,
      "its daemon is running, wherever its data is",
    );
    livenessSocket[Symbol.dispose]();
    t.equal(
      await hasAbandonedLocation(before, "/dev/elsewhere /data"),
      false,
      "the location is not visible",
    );
  },
);

t.test(
  "stops only the orphaned containers that conflict with a new task",
  { skip, timeout: 90_000 },
  async (t) => {
    const signal = AbortSignal.timeout(80_000);
    const volume = `skein-leftovers-${contractOwner.clusterId}`;
    const filter = `label=skein.cluster=${contractOwner.clusterId}`;
    t.teardown(async () => {
      const ids = await docker("ps", "-aq", "--filter", filter);
      if (ids !== "") await docker("rm", "-fv", ...ids.split("\n"));
      await docker("volume", "rm", "-f", volume);
    });
    const open = (self: NodeId, dataDir: string) =>
      openDockerRuntime({
        ...{ clusterId: contractOwner.clusterId, nodeId: self, dataDir },
        ...{ logger: silentLogger, clock: systemClock },
      });
    const mounts: TaskTemplate["mounts"] = [
      { kind: "volume", source: volume, target: "/data", readOnly: false },
    ];
    const request = (service: string, overrides: Partial<TaskTemplate> = {}) => {
      const template = taskTemplate({
        image: testImage,
        entrypoint: ["sleep", "1000"],
        ...overrides,
      });
      const made = containerRequest({ ...template, stopSignal: "SIGKILL" });
      return { ...made, labels: { ...made.labels, "skein.service": `contract/${service}` } };
    };
    const isRunning = async (id: string) =>
      (await docker("inspect", "-f", "{{.State.Running}}", id)) === "true";

    const lost = join(root, "lost");
    const stopped = join(root, "stopped");
    await mkdir(lost);
    const former = await open(newNode(), lost);
    const writer = await former.run(request("db", { mounts }), { signal });
    const unrelated = await former.run(request("other"), { signal });
    await former[Symbol.asyncDispose]();
    const neighbour = await open(newNode(), stopped);
    const kept = await neighbour.run(request("db", { mounts }), { signal });
    await neighbour[Symbol.asyncDispose](); // As during an upgrade.

    await rename(lost, `${lost}.away`);
    const next = await open(newNode(), lost);
    t.teardown(async () => await next[Symbol.asyncDispose]());
    t.equal((await next.listOrphans?.({ signal }))?.length, 2, "all orphans are listed");
    await next.run(request("web"), { signal });
    t.ok(await isRunning(writer), "there is no conflict yet");
    await next.run(request("db", { mounts }), { signal });
    t.notOk(await isRunning(writer), "both would write to one volume");
    t.ok(await isRunning(unrelated));
    t.ok(await isRunning(kept), "a stopped daemon's container keeps running");
    t.equal(await docker("volume", "ls", "-q", "--filter", `name=${volume}`), volume);
  },
);
