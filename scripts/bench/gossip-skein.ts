import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Agents, AgentViews } from "./gossip-agents.ts";
import type { GossipNodeCommand, GossipNodeConfig, GossipNodeReport } from "./gossip-node.ts";
import { freePorts } from "./processes.ts";
import { makeMembers } from "./raft-skein.ts";

const nodeScript = fileURLToPath(new URL("./gossip-node.ts", import.meta.url));
const payloadBytes = 400;

/** Starts Skein's side of the `gossip` benchmark, with `perProcess` nodes in each process. */
export async function startSkeinAgents(options: {
  readonly count: number;
  readonly perProcess: number;
  readonly directory: string;
}): Promise<Agents> {
  const { count, perProcess, directory } = options;
  const ports = await freePorts(count);
  const directories = Array.from({ length: count }, (_, index) => join(directory, `node-${index}`));
  const members = await makeMembers(directories, ports);
  return new SkeinAgents(members, directories, perProcess);
}

class SkeinAgents implements Agents {
  readonly name = "ours";
  readonly names: readonly string[];
  readonly views = new AgentViews();
  readonly #members: GossipNodeConfig["members"];
  readonly #directories: readonly string[];
  readonly #perProcess: number;
  /** Keyed by the index of their first node. */
  readonly #children = new Map<number, ChildProcess>();

  constructor(
    members: GossipNodeConfig["members"],
    directories: readonly string[],
    perProcess: number,
  ) {
    this.#members = members;
    this.#directories = directories;
    this.#perProcess = perProcess;
    this.names = members.map(({ nodeId }) => nodeId);
    for (let index = 0; index < members.length; index += perProcess) this.#spawn(index);
  }

  pids(): readonly number[] {
    return [...this.#children.values()].map(({ pid }) => pid ?? 0);
  }

  pidOf(agent: string): number {
    return this.#childOf(agent)?.pid ?? 0;
  }

  async start(agent: string): Promise<void> {
    this.#spawn(this.#processIndexOf(agent));
  }

  broadcast(from: string, key: string): void {
    const command: GossipNodeCommand = { as: from, publish: key.padEnd(payloadBytes) };
    this.#childOf(from)?.send(command);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children.values()) child.kill("SIGKILL");
    this.#children.clear();
  }

  #processIndexOf(agent: string): number {
    const index = this.names.indexOf(agent);
    return index - (index % this.#perProcess);
  }

  #childOf(agent: string): ChildProcess | undefined {
    return this.#children.get(this.#processIndexOf(agent));
  }

  #spawn(index: number): void {
    const directories = this.#directories.slice(index, index + this.#perProcess);
    const config: GossipNodeConfig = { directories, members: this.#members };
    for (const name of this.names.slice(index, index + this.#perProcess)) {
      this.views.forget(name);
    }
    const child = fork(nodeScript, [JSON.stringify(config)], { stdio: ["ignore", 2, 2, "ipc"] });
    this.#children.set(index, child);
    child.on("error", () => undefined);
    child.on("message", (report: GossipNodeReport) => {
      if (this.#children.get(index) !== child) return;
      if (report.kind === "status") this.views.status(report.on, report.of, report.status);
      else this.views.recordMessage(report.on, report.body.trimEnd());
    });
  }
}
