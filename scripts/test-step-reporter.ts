// Tells the runner which cases of this process run, and what a stuck one waits for.

import { channel } from "node:diagnostics_channel";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { setTraceSigInt } from "node:util";
import { type Test, TestBase } from "tap";
import { type Step, type StepMessage, waitsChannel } from "./test-steps.ts";

type Endpoint = { readonly host: string; readonly port: number };

/** An entry of `libuv` in Node's diagnostic report. */
type Handle = {
  readonly type: string;
  readonly is_active: boolean;
  readonly is_referenced: boolean;
  readonly localEndpoint?: Endpoint | null;
  readonly remoteEndpoint?: Endpoint | null;
};

const maxSockets = 12;

export class StepReporter {
  readonly #root: Test;
  readonly #skippedIds: readonly string[];
  readonly #runner = new Socket({ fd: 3 }).unref();
  readonly #steps = new WeakMap<object, Step>();
  /** By the id of their step. */
  readonly #lastAssertions = new Map<string, string>();
  #fileStep: Step = { id: "", file: "", name: "" };
  #caseCount = 0;

  constructor(root: Test, skippedIds: readonly string[]) {
    this.#root = root;
    this.#skippedIds = skippedIds;
    // A process in an endless loop cannot answer, but prints its stack on SIGINT. That works only
    // without a listener, and tap has added one.
    process.removeAllListeners("SIGINT");
    setTraceSigInt(true);
    createInterface({ input: this.#runner })
      .on("line", (id) => void this.#reportPending(id))
      .on("error", () => undefined); // The runner has ended.
    this.#follow(root, () => `${this.#fileStep.file}#${++this.#caseCount}`);
  }

  startFile(file: string): void {
    this.#caseCount = 0;
    this.#enter(file, "the code outside its cases");
  }

  /** The root test runs the teardowns of all files at its end, the last one first. */
  endFile(file: string): void {
    this.#root.teardown(() => this.#enter(file, "its teardown"));
  }

  /** Call this before the first file, so that it takes effect after all teardowns. */
  watchExit(lastFile: string): void {
    this.#root.teardown(() => this.#enter(lastFile, "the exit of its process"));
  }

  #enter(file: string, name: string): void {
    this.#fileStep = { id: `${file}#${name}`, file, name };
    this.#reportRunning();
  }

  #follow(parent: TestBase, nextId: () => string): void {
    parent.on("subtestStart", () => this.#reportRunning());
    parent.on("subtestEnd", () => this.#reportRunning());
    parent.on("subtestAdd", (test) => {
      if (!(test instanceof TestBase)) return;
      const id = nextId();
      const outer = this.#steps.get(parent);
      const name = outer === undefined ? test.name : `${outer.name} > ${test.name}`;
      const at = `${test.options.at?.fileName}:${test.options.at?.lineNumber}`;
      this.#steps.set(test, { id, file: this.#fileStep.file, name, at });
      // A timeout that the case declares is for other tiers: it would expire on a busy host.
      delete test.options.timeout;
      if (this.#skippedIds.includes(id)) test.cb = () => test.plan(0, "it has timed out");
      // The event for an assertion comes only with the next one.
      test.parser.on("line", (line: string) => {
        if (/^(not )?ok /.test(line)) this.#lastAssertions.set(id, line.trim());
      });
      let count = 0;
      this.#follow(test, () => `${id}.${++count}`);
    });
  }

  #listRunning(parent: TestBase): readonly Step[] {
    return [...parent.activeSubtests].flatMap((test) => {
      const inner = test instanceof TestBase ? this.#listRunning(test) : [];
      return inner.length > 0 ? inner : (this.#steps.get(test) ?? []);
    });
  }

  #reportRunning(): void {
    const cases = this.#listRunning(this.#root);
    this.#send({ running: cases.length > 0 ? cases : [this.#fileStep] });
  }

  async #reportPending(id: string): Promise<void> {
    const resources = process.getActiveResourcesInfo();
    const timerCount = resources.filter((type) => type === "Timeout").length;
    const others = new Set(resources.filter((type) => !/^(Timeout|TCP|Pipe|Process)/.test(type)));
    const waits: (string | Promise<string>)[] = [];
    channel(waitsChannel).publish(waits);
    const pending = [
      `last assertion: ${this.#lastAssertions.get(id) ?? "none"}`,
      ...describeSockets(),
      ...(timerCount > 0 ? [`timers: ${timerCount}`] : []),
      ...(others.size > 0 ? [`other resources: ${[...others].join(", ")}`] : []),
      ...waits.filter((wait) => typeof wait === "string"),
    ];
    // The slower descriptions may hang too, so the runner gets the rest first.
    this.#send({ pending });
    const details = await Promise.all(waits.filter((wait) => typeof wait !== "string"));
    this.#send({ pending: [...pending, ...new Set(details)] });
    this.#runner.end();
  }

  #send(message: StepMessage): void {
    if (this.#runner.writable) this.#runner.write(`${JSON.stringify(message)}\n`);
  }
}

function describeSockets(): readonly string[] {
  // Otherwise the report looks up the name of each address.
  Object.assign(process.report, { excludeNetwork: true });
  const { libuv } = process.report.getReport() as { readonly libuv: readonly Handle[] };
  const format = ({ host, port }: Endpoint) => `${host}:${port}`;
  const sockets = libuv.flatMap(({ type, is_referenced, localEndpoint, remoteEndpoint }) => {
    if (!is_referenced || typeof localEndpoint?.port !== "number") return [];
    const peer = remoteEndpoint ? `connected to ${format(remoteEndpoint)}` : "without a peer";
    return [`${type} socket ${format(localEndpoint)} ${peer}`];
  });
  const pipes = libuv.filter(
    (each) => each.type === "pipe" && each.is_active && each.is_referenced,
  );
  return [
    ...sockets.slice(-maxSockets),
    ...(sockets.length > maxSockets ? [`earlier sockets: ${sockets.length - maxSockets}`] : []),
    ...(pipes.length > 0 ? [`pipes and Unix sockets in use: ${pipes.length}`] : []),
  ];
}
