import t from "tap";
import { type MemoryCommand, MemoryHost, MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import {
  containerRequest,
  containerRuntimeContract,
  contractOwner,
  runContractProgram,
  taskTemplate,
} from "./container-runtime.contract.ts";
import { engineContract } from "./engine.contract.ts";
import { execSessionContract, runContractCommand } from "./exec-session.contract.ts";

t.test("the memory runtime satisfies the contract", async (t) => {
  await containerRuntimeContract(t, async () => {
    const host = new MemoryHost({
      clock: systemClock,
      program: runContractProgram,
      exec: (_request, argv) =>
        argv[2] === "echo fine; exit 5"
          ? { exitCode: 5, output: "fine\n" }
          : { exitCode: 127, output: "" },
    });
    host.missingImages.add("nowhere");
    let runtime = new MemoryRuntime({ host, ...contractOwner });
    return {
      runtime,
      image: "shell",
      missingImage: "nowhere",
      async reopen() {
        await runtime[Symbol.asyncDispose]();
        runtime = new MemoryRuntime({ host, ...contractOwner });
        return runtime;
      },
      killFromOutside: async ({ id }) => host.crash(id, 137),
      removeFromOutside: async ({ id }) => host.remove(id),
      [Symbol.asyncDispose]: async () => await runtime[Symbol.asyncDispose](),
    };
  });
});

t.test("the memory runtime satisfies the engine contract", async (t) => {
  const host = new MemoryHost({ clock: systemClock });
  await engineContract(t, {
    runtime: new MemoryRuntime({ host, ...contractOwner }),
    image: "shell",
    disconnect: async (id) => host.disconnect(id),
    restartEngine: async () => host.reboot({ exitCode: 0 }),
  });
});

t.test("the memory runtime satisfies the exec session contract", async (t) => {
  const commands = new Map<string, MemoryCommand>();
  const host = new MemoryHost({
    clock: systemClock,
    command: (command) => {
      commands.set(command.request.argv.join(" "), command);
      runContractCommand(command);
    },
  });
  const runtime = new MemoryRuntime({ host, ...contractOwner });
  const runs = async (_: string, mark: string) =>
    [...commands].some(([line, { closed }]) => line.includes(mark) && !closed.aborted);
  await execSessionContract(t, { runtime, image: "shell", runs });
});

t.test("MemoryHost", async (t) => {
  const { signal } = new AbortController();
  const request = containerRequest(taskTemplate({ exposedPorts: [80] }));

  t.test("shows a container as created during its start delay", async (t) => {
    const delay = Promise.withResolvers<void>();
    const clock = { ...systemClock, sleep: async () => await delay.promise };
    const host = new MemoryHost({ clock, startDelayMs: 1_000 });
    const runtime = new MemoryRuntime({ host, ...contractOwner });
    const starting = runtime.run(request, { signal });
    t.equal((await runtime.list({ signal }))[0]?.state.kind, "created");
    delay.resolve();
    await starting;
    t.equal((await runtime.list({ signal }))[0]?.state.kind, "running");
  });

  t.test("fails with engine_unreachable during an outage, and keeps its containers", async (t) => {
    const host = new MemoryHost({ clock: systemClock });
    const runtime = new MemoryRuntime({ host, ...contractOwner });
    const id = await runtime.run(request, { signal });
    host.isReachable = false;
    await t.rejects(runtime.list({ signal }), { code: "engine_unreachable" });
    host.isReachable = true;
    t.equal((await runtime.list({ signal }))[0]?.id, id);
  });

  t.test("stops all containers on reboot", async (t) => {
    const host = new MemoryHost({ clock: systemClock });
    const runtime = new MemoryRuntime({ host, ...contractOwner });
    await runtime.run(request, { signal });
    host.reboot();
    t.match((await runtime.list({ signal }))[0]?.state, { kind: "exited", exitCode: 255 });
  });

  t.test("hides the containers of other nodes", async (t) => {
    const host = new MemoryHost({ clock: systemClock });
    const ours = new MemoryRuntime({ host, ...contractOwner });
    const others = new MemoryRuntime({ host, ...contractOwner, clusterId: "another" });
    const id = await ours.run(request, { signal });
    t.same(await others.list({ signal }), []);
    await others.remove(id, { signal });
    t.equal((await ours.list({ signal })).length, 1);
  });
});
