import type { Test } from "tap";
import { ProcSocketScanner } from "../../../src/agent/io/proc-socket-scanner.ts";
import { NetworkMonitor } from "../../../src/agent/network/network-monitor.ts";
import type { ContainerRequest, ContainerRuntime } from "../../../src/agent/runtime/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../src/model/spec/index.ts";
import { containerRequest, taskTemplate } from "./container-runtime.contract.ts";

/** This resolver is never queried. */
export const discovery = {
  resolver: "198.18.0.1",
  clientDomain: "t1.task.cluster.local",
  address: "198.18.1.7",
};

/**
 * Returns a function that starts a container with service discovery, and reads its network as an
 * agent would.
 */
export function createNetworkHarness(t: Test, runtime: ContainerRuntime) {
  const signal = AbortSignal.timeout(80_000);
  const watch = new NetworkMonitor({
    createSocketScanner: () => new ProcSocketScanner(),
    findExpectedPorts: () => ({ isInit: false, ports: [] }),
    clock: systemClock,
    onChange: () => undefined,
  });
  t.teardown(async () => {
    await watch[Symbol.asyncDispose]();
    const teardown = { signal: AbortSignal.timeout(30_000) };
    await Promise.all((await runtime.list(teardown)).map(({ id }) => runtime.remove(id, teardown)));
    await runtime[Symbol.asyncDispose]();
  });
  /** Resolves when the program has printed a line. */
  return async (template: Partial<TaskTemplate>, overrides: Partial<ContainerRequest> = {}) => {
    const request = { ...containerRequest(taskTemplate(template)), discovery, ...overrides };
    const id = await runtime.run(request, { signal });
    let printed = "";
    for await (const { text } of runtime.logs(id, { follow: true, signal })) {
      printed = text;
      break;
    }
    await watch.watch(await runtime.list({ signal }));
    const shell = async (script: string) =>
      (await runtime.exec(id, ["sh", "-c", script], { signal })).output.trim();
    return { id, taskId: request.taskId, printed, network: watch.networkOf(request.taskId), shell };
  };
}
