// Brings the images and synced files of a backup back from its repository.

import { buffer } from "node:stream/consumers";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { uploadImageArchive } from "../../deploy/images/upload-image.ts";
import { listAttachments } from "../attachments.ts";
import type { RestoreContext } from "../context.ts";
import type { SavedState } from "./read-state.ts";

/** Returns the synced files as `pieces`, and what is unusable. `storeImages` changes the cluster. */
export async function prepareAttachments(
  context: RestoreContext,
  { content, snapshot, repository }: SavedState,
) {
  const { client, signal } = context;
  const pieces: Record<string, string> = {};
  const images = new Map<string, string>();
  const problems: string[] = [];
  for (const { key, label, blobs } of listAttachments(content)) {
    const stored = snapshot.attachments.get(key);
    if (stored === undefined) {
      problems.push(
        `The backup lacks ${label}. Deploy its project again afterwards, or choose an earlier backup with --at.`,
      );
    } else if (blobs) {
      let rest = await repository.read(stored.id, buffer, { signal });
      for (const { digest, size } of blobs) {
        pieces[digest] = rest.toString("base64", 0, size);
        rest = rest.subarray(size);
      }
    } else {
      const body = { image: key, platform: stored.tags["platform"] ?? "", isBuilt: false };
      const offer = await client.call("offerImage", { body, signal }).catch((error: unknown) => {
        // No node has its platform.
        if (codeOf(error) !== "conflict") throw error;
        problems.push(messageOf(error));
      });
      if (offer && !offer.isThere) images.set(key, stored.id);
    }
  }
  const storeImages = async () => {
    for (const [image, id] of images)
      await uploadImageArchive(context, image, (parse) => repository.read(id, parse, { signal }));
  };
  return { pieces, problems, storeImages };
}
