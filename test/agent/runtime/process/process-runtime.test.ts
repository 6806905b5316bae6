import { randomUUID } from "node:crypto";
import {
  chmod,
  mkdtemp,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  utimes,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import type { Container, ContainerRuntime } from "../../../../src/agent/runtime/index.ts";
import { ProcessContainers } from "../../../../src/agent/runtime/io/process/process-containers.ts";
import { ProcessMonitor } from "../../../../src/agent/runtime/io/process/process-monitor.ts";
import { ProcessPortAllocator } from "../../../../src/agent/runtime/io/process/process-ports.ts";
import { readProcessRecord } from "../../../../src/agent/runtime/io/process/process-record.ts";
import { openProcessRuntime } from "../../../../src/agent/runtime/io/process/process-runtime.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../../src/model/spec/index.ts";
import { until } from "../../../until.ts";
import {
  collect,
  containerRequest,
  containerRuntimeContract,
  contractOwner,
  taskTemplate,
  waitForContainer,
} from "../container-runtime.contract.ts";
import { execRequest, execSessionContract } from "../exec-session.contract.ts";

const skip = process.platform === "linux" ? false : "the process runtime needs Linux";
const open = (dataDir: string) =>
  openProcessRuntime({ ...contractOwner, dataDir, logger: silentLogger, clock: systemClock });
const folderOf = (dataDir: string, id: string) => join(dataDir, "containers", id);

async function processIdOf(dataDir: string, id: string, file: "program" | "supervisor") {
  return Number.parseInt(await readFile(join(folderOf(dataDir, id), file), "utf8"), 10);
}

const serverScript =
  "require('node:net').createServer().listen(process.env.SKEIN_PORT_8080, process.env.SKEIN_ADDRESS)";

t.test("the process runtime satisfies the contract", { skip, timeout: 120_000 }, async (t) => {
  await containerRuntimeContract(t, async () => {
    const dataDir = await mkdtemp(join(tmpdir(), "skein-process-"));
    let runtime = await open(dataDir);
    return {
      runtime,
      image: "sh",
      missingImage: "ghcr.io/nobody/nothing:1",
      server: { image: process.execPath, command: ["-e", serverScript] },
      async reopen() {
        await runtime[Symbol.asyncDispose]();
        runtime = await open(dataDir);
        return runtime;
      },
      killFromOutside: async ({ id }) => {
        process.kill(await processIdOf(dataDir, id, "program"), "SIGKILL");
      },
      removeFromOutside: async ({ id }) => await rm(folderOf(dataDir, id), { recursive: true }),
      async [Symbol.asyncDispose]() {
        await runtime[Symbol.asyncDispose]();
        await rm(dataDir, { recursive: true });
      },
    };
  });
});

t.test("process exec sessions", { skip, timeout: 90_000 }, async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), "skein-process-"));
  const runtime = await open(dataDir);
  t.teardown(async () => await runtime[Symbol.asyncDispose]());
  const signal = AbortSignal.timeout(80_000);
  await execSessionContract(t, {
    runtime,
    image: "sh",
    runs: async (_, mark) => await runsAnywhere(mark),
  });
  const id = await runtime.run(
    containerRequest(taskTemplate({ image: "sh", command: ["-c", "exec sleep 1000"] })),
    { signal },
  );
  const terminal = execRequest(["sh"], { tty: true });
  await t.rejects(runtime.openExec(id, terminal, { signal }), { message: /does not support TTYs/ });
  const other = execRequest(["sh"], { user: "nobody-on-this-host" });
  await t.rejects(runtime.openExec(id, other, { signal }), { message: /not as nobody/ });
  await runtime.remove(id, { signal });
});

async function runsAnywhere(mark: string): Promise<boolean> {
  for (const id of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
    const line = await readFile(`/proc/${id}/cmdline`, "utf8").catch(() => "");
    if (line.includes(mark)) return true;
  }
  return false;
}

t.test("the process runtime", { skip, timeout: 90_000 }, async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), "skein-process-"));
  let runtime: ContainerRuntime = await open(dataDir);
  const signal = AbortSignal.timeout(80_000);
  t.teardown(async () => {
    const late = AbortSignal.timeout(20_000);
    for (const { id } of await runtime.list({ signal: late })) {
      await runtime.remove(id, { signal: late });
    }
    await runtime[Symbol.asyncDispose]();
    await rm(dataDir, { recursive: true });
  });
  const run = (overrides: Partial<TaskTemplate>) =>
    runtime.run(containerRequest(taskTemplate({ image: "sh", ...overrides })), { signal });
  const runScript = (script: string, overrides: Partial<TaskTemplate> = {}) =>
    run({ command: ["-c", script], ...overrides });
  const isExited = (container: Container | undefined) => container?.state.kind === "exited";
  const outputOf = async (id: string) => {
    const lines = await collect(runtime.logs(id, { follow: true, signal }));
    return lines.filter(({ stream }) => stream === "stdout").map(({ text }) => text);
  };

  await t.test("never puts environment values on a command line", async (t) => {
    const secret = `secret-${randomUUID()}`;
    const environment = { "spring.datasource.password": secret, PLAIN: secret, NODE_OPTIONS: "-x" };
    const script =
      "tr '\\0' '\\n' </proc/$$/environ; trap '' PIPE; grep SigIgn /proc/self/status; exec sleep 1000";
    const id = await runScript(script, { environment });
    const seen: string[] = [];
    for await (const { text } of runtime.logs(id, { follow: true, signal })) {
      seen.push(text);
      if (text.startsWith("SigIgn")) break;
    }
    t.ok(seen.includes(`spring.datasource.password=${secret}`));
    t.ok(seen.includes(`PLAIN=${secret}`));
    t.notOk(await runsAnywhere(secret));
    t.match(seen.at(-1), /^SigIgn:\s0{12}1000$/, "the program inherits no ignored signals");
    await runtime.remove(id, { signal });
  });
  const reopen = async () => {
    await runtime[Symbol.asyncDispose]();
    runtime = await open(dataDir);
  };
  /** Waits until the process is gone or a zombie. */
  const whenGone = async (processId: number) => {
    const path = `/proc/${processId}/stat`;
    const isThere = () =>
      readFile(path, "utf8").then(
        (stat) => !stat.includes(") Z "),
        () => false,
      );
    await until("the process has exited", async () => !(await isThere()), { pollMs: 20 });
  };

  await t.test("executes a directory's run file with the command as arguments", async (t) => {
    const image = t.testdir({ run: '#!/bin/sh\necho "$0 $1 in $PWD"\n' });
    await chmod(join(image, "run"), 0o755);
    const id = await run({ image, command: ["argument"] });
    t.same(await outputOf(id), [`${image}/run argument in ${folderOf(dataDir, id)}/work`]);
  });

  await t.test("runs the command in a directory without a run file", async (t) => {
    const image = t.testdir({ "server.sh": "#!/bin/sh\necho $PWD\n" });
    await chmod(join(image, "server.sh"), 0o755);
    const id = await run({ image, command: ["./server.sh"], workingDirectory: "." });
    t.same(await outputOf(id), [image]);
    await t.rejects(run({ image }), { code: "invalid_request", message: /"run" or "start"/ });
  });

  await t.test("detects an executable that was replaced while it runs", async (t) => {
    const image = t.testdir({ run: "#!/bin/sh\nexec sleep 60\n" });
    const program = join(image, "run");
    await chmod(program, 0o755);
    // File timestamps are coarse.
    const nextStep = () => systemClock.sleep(50, { signal });
    await nextStep();
    const id = await run({ image });
    await nextStep();
    t.equal(await runtime.usesCurrentImage?.(id, image, { signal }), true);
    // Preserve mtime, as copy tools do. Replace the file, since the shell may still be reading it.
    const { mtime } = await stat(program);
    const copy = `${program}.new`;
    await writeFile(copy, "#!/bin/sh\nexec sleep 61\n", { mode: 0o755 });
    await utimes(copy, mtime, mtime);
    await rename(copy, program);
    t.equal(await runtime.usesCurrentImage?.(id, image, { signal }), false);
  });

  await t.test("explains what an image must be", async (t) => {
    for (const image of ["nginx:1.27", "library/nginx", "./app", "/no/such/folder", ""]) {
      await t.rejects(runtime.ensureImage(image, { signal }), {
        code: "image_not_found",
        message: /neither a directory nor an executable/,
      });
    }
    await runtime.ensureImage("/bin/sh", { signal });
  });

  await t.test("rejects unsupported and invalid options", async (t) => {
    const mount = { kind: "volume", source: "data", target: "/data", readOnly: false } as const;
    const refused: readonly Partial<TaskTemplate>[] = [
      { mounts: [mount] },
      { user: "somebody" },
      { workingDirectory: "/no/such/folder" },
      { entrypoint: ["no-such-command"] },
    ];
    const before = await readdir(join(dataDir, "containers"));
    for (const overrides of refused) {
      await t.rejects(runScript("true", overrides), { code: "invalid_request" });
    }
    t.same(await readdir(join(dataDir, "containers")), before, "nothing is left behind");
  });

  await t.test("assigns a unique port for each exposed port", async (t) => {
    const script = "echo $PORT $SKEIN_PORT_80 $SKEIN_PORT_81 $SKEIN_ADDRESS; exec sleep 50";
    const ids = [
      await runScript(script, { exposedPorts: [80, 81] }),
      await runScript(script, { exposedPorts: [80, 81] }),
    ];
    const ports = new Set<number>();
    for (const id of ids) {
      const container = await waitForContainer(runtime, id, (each) => each !== undefined, signal);
      const [first, second] = container?.endpoints ?? [];
      for await (const { text } of runtime.logs(id, { follow: true, signal })) {
        t.equal(text, `${first?.port} ${first?.port} ${second?.port} 127.0.0.1`);
        break;
      }
      for (const { port } of container?.endpoints ?? []) ports.add(port);
    }
    t.equal(ports.size, 4, "no two are the same");
  });

  await t.test(
    "passes the main container's ports to a container that shares its network",
    async (t) => {
      const owner = await run({ image: "sleep", command: ["50"], exposedPorts: [80] });
      const template = taskTemplate({
        image: "sh",
        command: ["-c", "echo $SKEIN_PORT_80 $PORT $SKEIN_ADDRESS"],
      });
      const sidecar = { ...containerRequest(template), networkOf: owner };
      const id = await runtime.run(sidecar, { signal });
      const port = (await runtime.list({ signal })).find((each) => each.id === owner)?.endpoints[0];
      t.same(await outputOf(id), [`${port?.port} 127.0.0.1`], "PORT is not set");
    },
  );

  await t.test("keeps the user's PORT, unless it names an exposed port", async (t) => {
    const withOtherPort = await runScript("echo $PORT", {
      exposedPorts: [80],
      environment: { PORT: "5432" },
    });
    t.same(await outputOf(withOtherPort), ["5432"]);
    const withExposedPort = await runScript('test "$PORT" = "$SKEIN_PORT_81" && echo same', {
      exposedPorts: [80, 81],
      environment: { PORT: "81" },
    });
    t.same(await outputOf(withExposedPort), ["same"]);
  });

  await t.test("does not leak the daemon's environment", async (t) => {
    process.env["SKEIN_TOKEN"] = "secret";
    const id = await runScript('echo "token:$SKEIN_TOKEN"');
    t.same(await outputOf(id), ["token:"]);
  });

  await t.test("delivers SIGINT and SIGQUIT, which background jobs would ignore", async (t) => {
    for (const [stopSignal, exitCode] of [
      ["SIGINT", 130],
      ["SIGQUIT", 131],
    ] as const) {
      const id = await run({ image: "sleep", command: ["50"] });
      await runtime.stop(id, { graceMs: 5_000, stopSignal, signal });
      const container = await waitForContainer(runtime, id, isExited, signal);
      t.match(container?.state, { exitCode });
    }
  });

  await t.test("kills the whole process group, on stop and on exit", async (t) => {
    const id = await runScript("sleep 61 & echo $!; wait");
    const left = await runScript("sleep 62 & echo $!");
    const children: number[] = [];
    for (const each of [id, left]) {
      for await (const { text } of runtime.logs(each, { follow: true, signal })) {
        children.push(Number(text));
        break;
      }
    }
    await runtime.stop(id, { graceMs: 5_000, signal });
    await waitForContainer(runtime, left, isExited, signal);
    for (const child of children) await whenGone(child);
    t.equal(children.length, 2);
  });

  await t.test(
    "reports the exit code of a program that exited while the daemon was down",
    async (t) => {
      const gate = join(dataDir, "gate");
      const id = await runScript(`until [ -e ${gate} ]; do sleep 0.05; done; echo late; exit 42`);
      const supervisor = await processIdOf(dataDir, id, "supervisor");
      await runtime[Symbol.asyncDispose]();
      await writeFile(gate, "");
      // No runtime is open, so poll for the supervisor's exit.
      await whenGone(supervisor);
      runtime = await open(dataDir);
      const container = await waitForContainer(runtime, id, isExited, signal);
      t.match(container?.state, { exitCode: 42, error: "" });
      t.same(await outputOf(id), ["late"]);
    },
  );

  await t.test("reports an unknown exit code if the supervisor was killed too", async (t) => {
    const id = await run({ image: "sleep", command: ["63"] });
    const program = await processIdOf(dataDir, id, "program");
    process.kill(await processIdOf(dataDir, id, "supervisor"), "SIGKILL");
    const orphan = await waitForContainer(runtime, id, (each) => each !== undefined, signal);
    t.equal(orphan?.state.kind, "running", "the program keeps running");
    process.kill(program, "SIGKILL");
    const container = await waitForContainer(runtime, id, isExited, signal);
    t.match(container?.state, { exitCode: 255, error: /is unknown/ });
  });

  await t.test("does not mistake a reused pid for its program", async (t) => {
    const id = await run({ image: "sleep", command: ["64"] });
    const folder = folderOf(dataDir, id);
    const program = await processIdOf(dataDir, id, "program");
    const supervisor = await processIdOf(dataDir, id, "supervisor");
    await runtime[Symbol.asyncDispose]();
    const stat = await readFile(`/proc/${process.pid}/stat`, "utf8");
    // Pretend that the test process has reused both pids after a crash.
    for (const file of ["program", "supervisor"]) {
      const fields = stat.split(" ");
      fields[21] = "1"; // The start time.
      await writeFile(join(folder, file), fields.join(" "));
    }
    runtime = await open(dataDir);
    const [container] = (await runtime.list({ signal })).filter((each) => each.id === id);
    t.equal(container?.state.kind, "exited");
    await runtime.stop(id, { graceMs: 0, signal });
    t.pass("the test process was not signalled");
    process.kill(supervisor, "SIGKILL");
    process.kill(program, "SIGKILL");
  });

  await t.test("kills a program whose directory is deleted", async (t) => {
    const id = await run({ image: "sleep", command: ["65"] });
    const program = await processIdOf(dataDir, id, "program");
    await rm(folderOf(dataDir, id), { recursive: true });
    await waitForContainer(runtime, id, (each) => each === undefined, signal);
    await whenGone(program);
    t.pass("it has exited");
  });

  await t.test(
    "a retired monitor does not write to a directory that is being deleted",
    async (t) => {
      const id = await run({ image: "sleep", command: ["66"] });
      const folder = folderOf(dataDir, id);
      const record = await readProcessRecord(folder);
      if (record === undefined) throw new Error("The container has no record.");
      const monitor = new ProcessMonitor({
        record,
        folder,
        bootId: record.bootId,
        clock: systemClock,
        logger: silentLogger,
        signal,
        onChange: () => undefined,
      });
      t.equal((await monitor.check()).kind, "running");
      await monitor.retire();
      await runtime.stop(id, { graceMs: 5_000, signal });
      await rm(join(folder, "exit")); // The first file to be deleted.
      t.equal((await monitor.check()).kind, "running", "the last known state");
      t.notOk((await readdir(folder)).includes("exit"));
      await runtime.remove(id, { signal });
    },
  );

  await t.test("a container adopted during a refresh is not treated as removed", async (t) => {
    const id = await run({ image: "sleep", command: ["67"] });
    const record = await readProcessRecord(folderOf(dataDir, id));
    if (record === undefined) throw new Error("The container has no record.");
    await using containers = new ProcessContainers({
      folder: t.testdir(),
      bootId: record.bootId,
      owner: contractOwner,
      ports: new ProcessPortAllocator({ address: "127.0.0.1", hostAddress: "127.0.0.1" }),
      clock: systemClock,
      logger: silentLogger,
      onChange: () => undefined,
    });
    const reading = containers.refresh();
    const monitor = containers.adopt(record);
    await reading;
    t.equal(containers.find(id), monitor);
    await runtime.remove(id, { signal });
  });

  await t.test("followers miss nothing when the log is rotated", async (t) => {
    const count = 40_000; // About 6 MB, which causes one rotation.
    const padding = "x".repeat(150);
    const id = await runScript(
      `i=0; while [ $i -lt ${count} ]; do echo "$i ${padding}"; i=$((i+1)); done`,
    );
    let next = 0;
    let isComplete = true;
    for await (const { text } of runtime.logs(id, { follow: true, signal })) {
      isComplete &&= text.startsWith(`${next} `);
      next += 1;
    }
    t.equal(next, count);
    t.ok(isComplete, "all lines arrived in order");
    t.ok((await readdir(folderOf(dataDir, id))).includes("log.1"), "it was rotated");
    const [last] = await collect(runtime.logs(id, { follow: false, tail: 1, signal }));
    t.ok(last?.text.startsWith(`${count - 1} `));
  });

  await t.test("bounds the log size under continuous output", async (t) => {
    const id = await runScript(`yes ${"x".repeat(100)} | head -c 60000000; echo; echo last`);
    await waitForContainer(runtime, id, isExited, signal);
    const [last] = await collect(runtime.logs(id, { follow: false, tail: 1, signal }));
    t.equal(last?.text, "last");
    // A fast program may print everything between two collections. Most is then dropped instead of
    // rotated.
    let logBytes = 0;
    for (const file of await readdir(folderOf(dataDir, id))) {
      if (/^log(\.|$)/.test(file)) logBytes += (await stat(join(folderOf(dataDir, id), file))).size;
    }
    t.ok(logBytes > 0, "something is kept");
    t.ok(logBytes < 9 * 2 ** 20, `${logBytes} bytes of log are kept`);
  });

  await t.test("keeps a final line without a newline", async (t) => {
    t.same(await outputOf(await runScript("printf 'a\\n\\nb'")), ["a", "", "b"]);
  });

  await t.test("lines from before a restart are not repeated after it", async (t) => {
    const id = await runScript("echo one; trap 'echo two; exit' TERM; while :; do sleep 0.1; done");
    for await (const { text } of runtime.logs(id, { follow: true, signal })) {
      t.equal(text, "one");
      break;
    }
    await reopen();
    await runtime.stop(id, { graceMs: 5_000, signal });
    t.same(await outputOf(id), ["one", "two"]);
  });

  await t.test("a cancelled exec is killed with its children", async (t) => {
    const id = await run({ image: "sleep", command: ["66"] });
    const pidFile = join(dataDir, "exec-child");
    const argv = ["sh", "-c", `sleep 67 & echo $! > ${pidFile}; wait`];
    await t.rejects(runtime.exec(id, argv, { signal: AbortSignal.timeout(400) }), {
      name: "TimeoutError",
    });
    const child = Number(await readFile(pidFile, "utf8"));
    await whenGone(child);
    t.pass("the child has exited");
    const missing = await runtime.exec(id, ["no-such-command"], { signal });
    t.equal(missing.exitCode, 127);
  });
});
