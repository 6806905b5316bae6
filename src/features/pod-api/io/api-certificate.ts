import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { apiAddress, defaultAddressRange } from "../../../model/state/network/address-range.ts";
import type { NodeContext } from "../../../node/context.ts";
import { runX509Job } from "../../../transport/io/pki/x509-process.ts";

const names = ["", ".default", ".default.svc", ".default.svc.cluster.local"].map(
  (suffix) => `kubernetes${suffix}`,
);

const storedSchema = z.object({
  address: z.string(),
  ca: z.string(),
  cert: z.string(),
  key: z.string(),
});

export type ApiCertificate = () => Promise<z.infer<typeof storedSchema>>;

/**
 * The certificate of `kubernetes.default`, created on first use. Pods reach only their own node, so
 * each node is its own CA. That needs no voter, and nothing else trusts it.
 */
export function openApiCertificate({
  state,
  paths,
}: Pick<NodeContext, "state"> & { readonly paths: { readonly data: string } }): ApiCertificate {
  const file = join(paths.data, "pod-api.json");
  const loaded = new Map<string, ReturnType<ApiCertificate>>();
  const load = async (address: string) => {
    const stored = await readFile(file, "utf8")
      .then((text) => storedSchema.parse(JSON.parse(text)))
      .catch(() => undefined);
    if (stored?.address === address) return stored;
    const created = { address, ...(await runX509Job("createServerChain", { names, address })) };
    writeFileAtomicSync(file, JSON.stringify(created));
    return created;
  };
  return () => {
    const address = apiAddress(state.get().addresses?.range ?? defaultAddressRange);
    return loaded.getOrInsertComputed(address, load).catch((error: unknown) => {
      loaded.delete(address);
      throw error;
    });
  };
}
