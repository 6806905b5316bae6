// What keeps the volumes of an engine from a second writer, and from being pruned.

import t, { type Test } from "tap";
import { RetainedVolumes } from "../../../../src/agent/runtime/io/docker/volumes/anonymous-volumes.ts";
import { keeperLabel } from "../../../../src/agent/runtime/io/docker/volumes/helper-containers.ts";
import { resolveAnonymousVolumes } from "../../../../src/agent/runtime/io/docker/volumes/resolve-anonymous-volumes.ts";
import { VolumeKeeper } from "../../../../src/agent/runtime/io/docker/volumes/volume-keeper.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";
import { openFakeEngine } from "./fake-engine.ts";

const api = "/v1.41";

/** An engine with one running container, which mounts the volume `data`. */
function openEngine(t: Test, labels: Readonly<Record<string, string>>) {
  const container = { Id: "old", State: "running", Labels: labels, Mounts: [{ Name: "data" }] };
  return openFakeEngine(t, {
    "/version": [200, { Version: "20.10.24", ApiVersion: "1.41", MinAPIVersion: "1.12" }],
    [`${api}/containers/json`]: [200, [container]],
    [`${api}/containers/create`]: [500, { message: "no space left on device" }],
  });
}

t.test(
  "a task does not start without its recorded volume while another writes to it",
  async (t) => {
    const resolveBeside = async (labels: Readonly<Record<string, string>>) => {
      const { engine, options } = await openEngine(t, labels);
      const parts = {
        engine,
        images: { ensure: async () => ["/data"] },
        retainedVolumes: new RetainedVolumes(undefined, silentLogger),
        settings: contractOwner,
      } as unknown as Parameters<typeof resolveAnonymousVolumes>[0];
      const request = {
        ...containerRequest(taskTemplate({})),
        volumeOwner: "shop/db.1",
        recordedVolumes: { "/data": "data" },
      };
      return (await resolveAnonymousVolumes(parts, request, options)).map(({ name }) => name);
    };
    await t.rejects(resolveBeside({}), /Volume data is in use by another container/);
    t.strictSame(await resolveBeside({ [keeperLabel]: "n1" }), ["data"], "a keeper never writes");
  },
);

t.test("the release of a volume removes only a keeper that mounts it", async (t) => {
  const { engine, paths, options } = await openEngine(t, { [keeperLabel]: contractOwner.nodeId });
  const data = { name: "data", driver: "local", options: {}, labels: {}, mountpoint: "" };
  const keeper = new VolumeKeeper(engine, contractOwner, async () => [data]);
  using _other = await keeper.release("other", options);
  t.notOk(paths.includes(`${api}/containers/old`), "on a full disk, no keeper could replace it");
  using _data = await keeper.release("data", options);
  t.ok(paths.includes(`${api}/containers/old`));
});
