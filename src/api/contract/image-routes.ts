import { z } from "zod";
import { fingerprintIn, isImageName } from "../../model/spec/index.ts";
import { parcelSchema } from "../../model/spec/parcel.ts";
import { namespaceName } from "./names.ts";

const nothing = z.object({});
const bare = { params: nothing, query: nothing };
const image = z
  .string()
  .refine(isImageName, "must be the name of an image, such as example/web:1.2");
const byContent = image.refine(
  (text) => fingerprintIn(text) !== undefined,
  "must end in @content: and a fingerprint",
);

/** The routes about images, as parts of the one table. */
export const imageRoutes = {
  listImages: { ...bare, body: undefined },
  /** With a namespace, only those that its tasks wait for. */
  imageTransfers: {
    params: nothing,
    query: z.object({ namespace: namespaceName.optional() }),
    body: undefined,
  },
  /** Whether its registry has it. */
  isImageServed: {
    params: nothing,
    query: z.object({ image, namespace: namespaceName }),
    body: undefined,
  },
  /** Whether the cluster has an image that the client has; if so it is kept. */
  offerImage: {
    ...bare,
    body: z.strictObject({ image: byContent, platform: z.string().max(100), isBuilt: z.boolean() }),
  },
  /** Makes an image of pieces, or says which of them have to be uploaded first. */
  loadImage: { ...bare, body: z.strictObject({ image: byContent, parcel: parcelSchema }) },
  /** No nodes: all that can run it. */
  pushImage: {
    ...bare,
    body: z.strictObject({ image, nodes: z.array(z.string().max(300)).max(10_000) }),
  },
  pruneImages: { ...bare, body: z.strictObject({ dryRun: z.boolean() }) },
} as const;
