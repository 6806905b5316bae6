import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import type { Document, KubeHarness } from "../harness.ts";

/** Opens a watch. Returns a function that reads its next event, or undefined at its end. */
export async function openWatch(
  kube: KubeHarness,
  path: string,
  options: Parameters<KubeHarness["open"]>[2] = {},
) {
  const { body } = await kube.open(
    "GET",
    `${path}${path.includes("?") ? "&" : "?"}watch=1`,
    options,
  );
  const lines = createInterface(Readable.from(body ?? []))
    .on("error", () => undefined)
    [Symbol.asyncIterator]();
  return async (): Promise<Document> => {
    const line = await lines.next().catch(() => undefined);
    return line?.value && JSON.parse(line.value);
  };
}

export const accounts = "/api/v1/namespaces/default/serviceaccounts";

/** An object of a kind that is only stored. */
export function account(name: string, metadata: object = {}) {
  return { apiVersion: "v1", kind: "ServiceAccount", metadata: { name, ...metadata } };
}

export function namespace(name: string) {
  return { apiVersion: "v1", kind: "Namespace", metadata: { name } };
}
