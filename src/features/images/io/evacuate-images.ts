import type { Abortable, NodeId } from "../../../lib/index.ts";
import { isPlatformCompatible } from "../../../model/spec/images/platform.ts";
import { isPinned } from "../../../model/spec/index.ts";
import { imageUses } from "../image-uses.ts";
import type { ImageDeps } from "./image-deps.ts";
import type { ImagePeer } from "./image-peers.ts";

/**
 * Copies to another node each image that a service runs or can roll back to, and that only the
 * leaving node has. A registry may have deleted it since.
 * @throws if a copy cannot be made
 */
export async function evacuateImages(
  { state, peers }: Pick<ImageDeps, "state" | "peers">,
  node: NodeId,
  options: Abortable,
): Promise<void> {
  const leaving = peers.nodes().find(({ id }) => id === node);
  if (leaving === undefined) return;
  for (const image of imageUses(state.get()).keys().filter(isPinned)) {
    const find = (peer: ImagePeer, limit: Abortable) =>
      peers.request(peer, { kind: "find", image }, limit);
    const copy = await find(leaving, options);
    if (copy === null) continue;
    const others = peers.nodes().filter(({ id }) => id !== node);
    const { results } = await peers.fanOut(others, find, { ...options, timeoutMs: 20_000 });
    if (results.some((other) => other !== null)) continue;
    const target = others.find(({ platform }) => isPlatformCompatible(copy.platform, platform));
    if (target === undefined) throw new Error(`no other node can run the image ${image}`);
    await peers.request(target, { kind: "take", image }, options);
  }
}
