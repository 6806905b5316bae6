import type { Test } from "tap";
import type { Container, ContainerRuntime } from "../../../src/agent/runtime/index.ts";
import { systemRandom } from "../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../src/model/spec/index.ts";
import {
  containerRequest,
  restartRequest,
  taskTemplate,
  waitForContainer,
} from "./container-runtime.contract.ts";

export type EngineHarness = {
  /** The contract disposes of it. */
  readonly runtime: ContainerRuntime;
  /** An image with `sleep`. */
  readonly image: string;
  /** Takes a running container off its network, without going through the runtime. */
  readonly disconnect: (containerId: string) => Promise<void>;
  /**
   * Turns `live-restore` on and restarts the engine, whose containers exit with 0. Absent for an
   * engine that other tests share.
   */
  readonly restartEngine?: () => Promise<void>;
};

/** The contract of a runtime whose containers have networks of their own, and live in an engine. */
export async function engineContract(t: Test, harness: EngineHarness): Promise<void> {
  const { runtime, image, restartEngine } = harness;
  const signal = AbortSignal.timeout(50_000);
  t.teardown(async () => {
    const options = { signal: AbortSignal.timeout(20_000) };
    for (const { id } of await runtime.list(options)) await runtime.remove(id, options);
    await runtime[Symbol.asyncDispose]();
  });
  const sleeper = (overrides: Partial<TaskTemplate> = {}) =>
    containerRequest(
      taskTemplate({ image, entrypoint: ["sleep"], command: ["600"], ...overrides }),
    );
  const stop = (id: string) => runtime.stop(id, { graceMs: 0, stopSignal: "SIGKILL", signal });
  const find = async (id: string) =>
    (await runtime.list({ signal })).find((container) => container.id === id);

  await t.test("a container is not reused after a failed start", async (t) => {
    const published = 20_000 + Math.floor(systemRandom.next() * 10_000);
    const hostPorts: TaskTemplate["hostPorts"] = [
      { target: 80, published, protocol: "tcp", mode: "host", appProtocol: "auto" },
    ];
    const request = sleeper({ hostPorts });
    const id = await runtime.run(request, { signal });
    await stop(id);
    const other = await runtime.run(sleeper({ hostPorts }), { signal });
    for (const restarts of [1, 2]) {
      await t.rejects(runtime.run(restartRequest(request, id, restarts), { signal }), {
        code: "port_in_use",
      });
    }
    await runtime.remove(other, { signal });
    const next = await find(await runtime.run(restartRequest(request, id, 3), { signal }));
    t.not(next?.id, id);
    t.type(next?.network?.address, "string", "the new container has an address");
    t.equal(next?.hostPorts[0]?.hostPort, published);
  });

  await t.test("a container that has lost its network is reported, and not reused", async (t) => {
    const request = sleeper();
    const id = await runtime.run(request, { signal });
    await harness.disconnect(id);
    // A disconnect causes no container event. This start makes the runtime list again.
    const unattached = await runtime.run(sleeper({ networkMode: "none" }), { signal });
    t.equal((await find(id))?.lacksNetwork, true);
    t.equal((await find(unattached))?.lacksNetwork, undefined, "unless it asked for none");
    await stop(id);
    const next = await find(await runtime.run(restartRequest(request, id, 1), { signal }));
    t.not(next?.id, id);
    t.equal(next?.lacksNetwork, undefined);
  });

  if (restartEngine === undefined) return;
  await t.test("the engine restart that turns on live-restore is an interruption", async (t) => {
    const id = await runtime.run(sleeper(), { signal });
    t.equal((await find(id))?.state.kind, "running");
    await restartEngine();
    const hasExited = (container: Container | undefined) => container?.state.kind === "exited";
    const container = await waitForContainer(runtime, id, hasExited, signal);
    t.match(container?.state, { exitCode: 0, isInterrupted: true });
  });
}
