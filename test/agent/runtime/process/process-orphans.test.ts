import { mkdtemp, rename, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { openProcessRuntime } from "../../../../src/agent/runtime/io/process/process-runtime.ts";
import { nodeId, silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../../src/model/spec/index.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";

const skip = process.platform === "linux" ? false : "needs Linux";
const run = contractOwner.clusterId;

t.test("programs of a former identity", { skip, timeout: 60_000 }, async (t) => {
  const root = await mkdtemp(join(tmpdir(), "skein-former-"));
  const signal = AbortSignal.timeout(50_000);
  const open = (name: string, directory: string) =>
    openProcessRuntime({
      ...{ nodeId: nodeId(`${run}-${name}`), clusterId: run, dataDir: join(root, directory) },
      ...{ logger: silentLogger, clock: systemClock },
    });
  const request = (service: string, overrides: Partial<TaskTemplate> = {}) => {
    const made = containerRequest(
      taskTemplate({ image: "sleep", command: ["1000"], ...overrides }),
    );
    return { ...made, labels: { ...made.labels, "skein.service": `${run}/${service}` } };
  };
  const port = await freePort();
  const hostPorts = [
    { target: 80, published: port, protocol: "tcp", mode: "host", appProtocol: "auto" },
  ] as TaskTemplate["hostPorts"];

  for (const loss of ["moved away", "deleted"]) {
    await t.test(`are stopped on conflict if their data directory was ${loss}`, async (t) => {
      const data = loss.replace(" ", "-");
      const former = await open(`${data}-former`, data);
      await former.run(request("port", { hostPorts }), { signal });
      await former.run(request("job"), { signal });
      await former[Symbol.asyncDispose]();
      if (loss === "deleted") await rm(join(root, data), { recursive: true });
      else await rename(join(root, data), join(root, `${data}.away`));

      await using next = await open(`${data}-next`, data);
      const countOrphans = async () =>
        (await next.listOrphans?.({ signal }))?.filter(isOurs).length;
      const before = new Set(await next.listOrphans?.({ signal }));
      const isOurs = (id: string) => before.has(id);
      t.ok(before.size >= 2, "both are listed");
      const all = (await countOrphans()) ?? 0;
      const ids = [await next.run(request("other"), { signal })];
      t.equal(await countOrphans(), all, "there is no conflict yet");
      ids.push(await next.run(request("another", { hostPorts }), { signal }));
      t.equal(await countOrphans(), all - 1, "the one with the same port is stopped");
      ids.push(await next.run(request("job"), { signal }));
      t.equal(await countOrphans(), all - 2, "the one of the same service is stopped");
      for (const id of ids) await next.remove(id, { signal });
    });
  }

  await t.test("keep running if their daemon runs with a moved data directory", async (t) => {
    const first = await open("mover", "old");
    await first.run(request("kept"), { signal });
    await first[Symbol.asyncDispose]();
    await rename(join(root, "old"), join(root, "new"));
    await using moved = await open("mover", "new");
    await using next = await open("successor", "old");
    const id = await next.run(request("kept"), { signal });
    const [kept] = await moved.list({ signal });
    t.equal(kept?.state.kind, "running");
    await next.remove(id, { signal });
    await moved.remove(kept?.id ?? "", { signal });
  });
  await rm(root, { recursive: true });
});

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, resolve));
  const address = server.address();
  await new Promise((resolve) => server.close(resolve));
  if (typeof address !== "object" || address === null) throw new Error("no port is free");
  return address.port;
}
