import t from "tap";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import { contractOwner } from "../container-runtime.contract.ts";
import { engineContract } from "../engine.contract.ts";
import { Docker29 } from "./docker-29.ts";

t.test("the Docker runtime satisfies the engine contract on a model of Docker 29", async (t) => {
  const engine = await Docker29.start(t);
  await t.test("contract", async (t) => {
    const options = { socketPath: engine.socketPath, logger: silentLogger, clock: systemClock };
    await engineContract(t, {
      runtime: await openDockerRuntime({ ...contractOwner, ...options }),
      image: "app:1",
      disconnect: async (id) => engine.disconnect(id),
      restartEngine: async () => engine.restartWithLiveRestore(),
    });
  });
});
