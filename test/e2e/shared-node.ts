import t from "tap";
import type { NamespaceView } from "../../src/api/contract/index.ts";
import { shortDirectory } from "./directory.ts";
import { OneNode } from "./one-node.ts";

/**
 * One daemon for all `*.shared.test.ts` files, which the runner gives to one process in turn. They
 * inject no faults and need no daemon flags.
 */
export const sharedAddress = "127.0.77.1";

const directory = shortDirectory(t);
let started: Promise<OneNode> | undefined;
t.teardown(async () => await (await started)?.node.remove());

/** Starts the daemon on first use. Disposal removes all namespaces and leaves the daemon running. */
export async function useSharedNode(): Promise<Pick<OneNode, keyof OneNode>> {
  started ??= OneNode.start(directory, sharedAddress);
  const one = await started;
  return {
    node: one.node,
    up: one.up.bind(one),
    until: one.until.bind(one),
    async [Symbol.asyncDispose]() {
      for (const { namespace } of await one.node.json<NamespaceView[]>("ns", "ls")) {
        const { status, stderr } = await one.node.skein("ns", "rm", namespace);
        if (status !== 0) throw new Error(`cannot remove namespace ${namespace}: ${stderr}`);
      }
    },
  };
}
