import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DemoNode } from "../../scripts/demo/cluster.ts";
import { testImage, whyNoDocker } from "../agent/runtime/docker-fixture.ts";
import { until } from "../until.ts";
import { startCluster } from "./process-cluster.ts";

/** Why tests cannot use a real engine here, or false if they can. */
export async function whyNoNode(): Promise<string | false> {
  return (await whyNoDocker()) ?? false;
}

/** Short timeouts, for services whose start and stop are not under test. */
export const shortTimeouts = {
  stop_grace_period: "1s",
  deploy: { update_config: { monitor: "1s" } },
};

/** A loopback daemon with the real container engine, driven through the CLI. */
export class OneNode implements AsyncDisposable {
  readonly node: DemoNode;
  readonly #directory: string;
  #files = 0;

  private constructor(directory: string, address: string, flags: readonly string[]) {
    this.#directory = directory;
    this.node = new DemoNode({ name: "n1", address, directory, runtime: "docker", flags });
  }

  static async start(
    directory: string,
    address: string,
    flags: readonly string[] = [],
  ): Promise<OneNode> {
    mkdirSync(directory, { recursive: true });
    const one = new OneNode(directory, address, flags);
    await startCluster([one.node]);
    return one;
  }

  /** Runs `skein up` for services of the test image, in the namespace `kinds`. */
  async up(services: Readonly<Record<string, object>>, ...flags: readonly string[]) {
    const withImage = Object.entries(services).map(([name, service]) => [
      name,
      { image: testImage, stop_grace_period: "1s", ...service },
    ]);
    this.#files += 1;
    const file = join(this.#directory, `compose-${this.#files}.yaml`);
    const all = Object.fromEntries(withImage);
    const manifest = { name: "kinds", services: all, volumes: { data: {} } };
    writeFileSync(file, JSON.stringify(manifest));
    return await this.node.skein("up", "-f", file, ...flags);
  }

  async until(what: string, timeoutMs: number, test: () => Promise<boolean>): Promise<void> {
    await until(what, test, { timeoutMs });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.node.skein("down", "-n", "kinds");
    await this.node.remove();
  }
}

/** A command of the test image's shell. */
export function shell(line: string): { readonly command: readonly string[] } {
  // `$` is doubled to escape Compose interpolation.
  return { command: ["/bin/sh", "-c", line.replaceAll("$", "$$$$")] };
}
