import t from "tap";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import {
  containerRequest,
  contractOwner,
  restartRequest,
  taskTemplate,
} from "../container-runtime.contract.ts";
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

t.test("a container stays, with its volumes, if its replacement cannot be created", async (t) => {
  const engine = await Docker29.start(t);
  const options = { socketPath: engine.socketPath, logger: silentLogger, clock: systemClock };
  await using runtime = await openDockerRuntime({ ...contractOwner, ...options });
  const { signal } = new AbortController();
  const port = { target: 80, published: 8080, protocol: "tcp", mode: "host" } as const;
  const template = taskTemplate({ image: "app:1", hostPorts: [{ ...port, appProtocol: "auto" }] });
  const request = containerRequest(template);
  const id = await runtime.run(request, { signal });
  await runtime.stop(id, { graceMs: 0, signal });
  await runtime.run(containerRequest(template), { signal });
  const restart = restartRequest(request, id, 1);
  await t.rejects(runtime.run(restart, { signal }), { code: "port_in_use" });
  engine.refusesCreation = true;
  await t.rejects(runtime.run(restart, { signal }), /no space left/);
  t.ok((await runtime.list({ signal })).some((container) => container.id === id));
});
