import type { Test } from "tap";
import type {
  ContainerRuntime,
  ContainerSession,
  ExecRequest,
  MemoryCommand,
} from "../../../src/agent/runtime/index.ts";
import { randomName } from "../../../src/lib/index.ts";
import { systemRandom } from "../../../src/lib/io/system.ts";
import { containerRequest, taskTemplate } from "./container-runtime.contract.ts";

const scripts = {
  both: "cat; echo oops >&2; exit 5",
  environment: 'echo "$GREETING $(pwd)"',
  large: "head -c 4000000 /dev/zero",
  silent: "exec sleep 1000",
} as const;

/** Simulates the contract's commands on an in-memory host. */
export function runContractCommand(command: MemoryCommand): void {
  const { request, print, exit, onInput, onInputEnd } = command;
  switch (request.argv[2]) {
    case scripts.both:
      onInput((text) => print("stdout", text));
      onInputEnd(() => void print("stderr", "oops\n").then(() => exit(5)));
      break;
    case scripts.environment: {
      const { environment, workingDirectory } = request;
      void print("stdout", `${environment["GREETING"]} ${workingDirectory}\n`).then(() => exit(0));
      break;
    }
    case scripts.large: {
      const printAll = async () => {
        for (let i = 0; i < 40; i += 1) await print("stdout", "0".repeat(100_000));
        exit(0);
      };
      void printAll();
      break;
    }
    case undefined:
      exit(127);
      break;
    default:
      void print("stdout", "up\n");
  }
}

export async function collectOutput(session: ContainerSession) {
  const printed = { stdout: "", stderr: "" };
  for await (const { stream, bytes } of session.output()) {
    printed[stream] += Buffer.from(bytes).toString("latin1");
  }
  return { ...printed, outcome: await session.outcome() };
}

export const execRequest = (
  argv: readonly string[],
  options: Partial<ExecRequest> = {},
): ExecRequest => ({ argv, environment: {}, tty: false, stdin: false, ...options });

/** The contract for the exec sessions of every {@link ContainerRuntime}. */
export async function execSessionContract(
  t: Test,
  subject: {
    readonly runtime: ContainerRuntime;
    readonly image: string;
    /** Whether a process with this argument runs in the container. */
    readonly runs: (containerId: string, argument: string) => Promise<boolean>;
  },
): Promise<void> {
  const { runtime, image } = subject;
  const signal = AbortSignal.timeout(60_000);
  const template = taskTemplate({ image, entrypoint: ["sh", "-c"], command: ["exec sleep 1000"] });
  const id = await runtime.run(containerRequest(template), { signal });
  t.teardown(async () => await runtime.remove(id, { signal: AbortSignal.timeout(20_000) }));
  const open = (script: string, options: Partial<ExecRequest> = {}) =>
    runtime.openExec(id, execRequest(["sh", "-c", script], options), { signal });

  await t.test("passes stdin, stdout, stderr and the exit code", async (t) => {
    await using session = await open(scripts.both, { stdin: true });
    await session.write(Buffer.from("one\n"));
    await session.write(Buffer.from("two\n"));
    session.endInput();
    t.match(await collectOutput(session), {
      stdout: "one\ntwo\n",
      stderr: "oops\n",
      outcome: { kind: "exited", exitCode: 5 },
    });
    await session.write(Buffer.from("too late")); // Dropped without an error.
  });

  await t.test("applies the requested environment and working directory", async (t) => {
    await using session = await open(scripts.environment, {
      environment: { GREETING: "hello 'there'" },
      workingDirectory: "/bin",
    });
    t.match((await collectOutput(session)).stdout, /^hello 'there' \/(usr\/)?bin\n$/);
  });

  await t.test("a missing command exits with 126 or 127", async (t) => {
    await using session = await runtime.openExec(id, execRequest(["no-such-command"]), { signal });
    const { outcome } = await collectOutput(session);
    // Newer engines: 127.
    t.ok(outcome.kind === "exited" && [126, 127].includes(outcome.exitCode));
  });

  await t.test("a slow reader receives all output", async (t) => {
    await using session = await open(scripts.large);
    let bytesRead = 0;
    for await (const { bytes } of session.output()) {
      bytesRead += bytes.byteLength;
      await new Promise(setImmediate);
    }
    t.equal(bytesRead, 4_000_000);
    t.same(await session.outcome(), { kind: "exited", exitCode: 0 });
  });

  await t.test("disposing the session kills the command", async (t) => {
    const marker = randomName(systemRandom, 8);
    // The marker identifies the child, which must be killed too.
    const script = `sh -c 'echo up; sleep 1000; : ${marker}'; :`;
    const session = await runtime.openExec(id, execRequest(["sh", "-c", script]), { signal });
    for await (const _output of session.output()) break;
    t.equal(await subject.runs(id, marker), true);
    await session[Symbol.asyncDispose]();
    t.equal(await subject.runs(id, marker), false);
  });

  await t.test("an abort rejects the reader", async (t) => {
    const abandon = new AbortController();
    const request = execRequest(["sh", "-c", scripts.silent]);
    await using session = await runtime.openExec(id, request, { signal: abandon.signal });
    const reading = collectOutput(session);
    abandon.abort(new Error("cancelled by the test"));
    await t.rejects(reading, { message: "cancelled by the test" });
  });

  await t.test("rejects a stopped or missing container", async (t) => {
    const ended = await runtime.run(containerRequest({ ...template, command: ["exit 0"] }), {
      signal,
    });
    await runtime.stop(ended, { graceMs: 0, signal });
    const request = execRequest(["true"]);
    await t.rejects(runtime.openExec(ended, request, { signal }), { code: "invalid_request" });
    await t.rejects(runtime.openExec("0123456789abcdef", request, { signal }), {
      code: "not_found",
    });
    await runtime.remove(ended, { signal });
  });

  await t.test("removing the container ends its sessions", async (t) => {
    const other = await runtime.run(containerRequest(template), { signal });
    const request = execRequest(["sh", "-c", scripts.silent]);
    await using session = await runtime.openExec(other, request, { signal });
    await runtime.remove(other, { signal });
    const outcome = await collectOutput(session).catch(() => undefined);
    t.ok(outcome === undefined || outcome.outcome.kind === "exited");
    t.notOk(signal.aborted, "before the test's timeout");
  });
}
