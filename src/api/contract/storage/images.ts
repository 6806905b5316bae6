// API contract for listing, distributing and pruning images.

import { z } from "zod";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import { imageManifestSchema } from "../../../model/spec/image-manifest.ts";
import { isImageName } from "../../../model/spec/images/image-name.ts";
import { parseImageFingerprint } from "../../../model/spec/images/image-reference.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** An image on one node. */
export const imageCopySchema = z.object({
  image: z.string(),
  node: z.string(),
  size: z.number(),
  /** `pulled`, `received` or `built` by Skein, or `found` on the node and never pruned. */
  origin: z.string(),
});

const failures = z.array(z.object({ node: z.string(), message: z.string() }));

export const imageListSchema = z.object({
  images: z.array(
    z.object({
      image: z.string(),
      services: z.array(z.string()),
      /** Services that use it only in an earlier revision. */
      rollbacks: z.array(z.string()),
      copies: z.array(imageCopySchema.omit({ image: true })),
    }),
  ),
  failures,
});

/** An image transfer to a node that is in progress. */
export const imageTransferSchema = z.object({
  image: z.string(),
  node: z.string(),
  /** The source node, or null for the registry. */
  from: z.string().nullable(),
  /** `pulling`, `unpacking`; or `packing`, `fetching`, `loading`. */
  step: z.string(),
  bytes: z.number(),
  /** The size of the parts that the node lacks. */
  totalBytes: z.number(),
  /** Whether `totalBytes` may still grow. */
  isTotalOpen: z.boolean().optional(),
});

export const pushedImageSchema = z.object({
  image: z.string(),
  /** `bytes` is how much each node was missing. */
  nodes: z.array(z.object({ node: z.string(), bytes: z.number() })),
  failures,
});

export const prunedImagesSchema = z.object({
  removed: z.array(imageCopySchema),
  failures,
  /** The nodes that were not asked, because they are down. */
  downNodes: z.array(z.string()).default([]),
});
export const offeredImageSchema = z.object({ isThere: z.boolean(), notices: z.array(z.string()) });
export const loadedImageSchema = z.object({ missing: z.array(blobRefSchema) });

export type ImageCopy = z.infer<typeof imageCopySchema>;
export type ImageTransfer = z.infer<typeof imageTransferSchema>;

const image = z
  .string()
  .refine(isImageName, "must be the name of an image, such as example/web:1.2");
const contentAddressedImage = image.refine(
  (text) => parseImageFingerprint(text) !== undefined,
  "must end in @content: and a fingerprint",
);

const deployedImageSchema = z.object({
  image: z.string(),
  platformImages: z.record(z.string(), z.string()).optional(),
});

export const routes = {
  listImages: {
    method: "GET",
    path: "/v1/images",
    summary: "List images",
    response: imageListSchema,
  },
  imageTransfers: {
    method: "GET",
    path: "/v1/images/transfers",
    summary: "List image transfers; with a namespace, only those its tasks wait for",
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.array(imageTransferSchema),
  },
  isImageServed: {
    method: "GET",
    path: "/v1/images/served",
    summary: "Check whether an image is available from its registry",
    query: z.object({ image, namespace: namespaceName }),
    response: z.object({ isServed: z.boolean() }),
  },
  compareBuild: {
    method: "POST",
    path: "/v1/images/compare",
    summary: "Record the age of a build, and compare it with deployed images",
    body: z.strictObject({
      namespace: namespaceName,
      image: contentAddressedImage,
      /** How long ago the build last ran. */
      ageMs: z.int().nonnegative(),
      /** Ignored. The CLI of 0.6 sends it. */
      commit: z.object({ id: z.string(), committedAtMs: z.number() }).optional(),
      dryRun: z.boolean(),
    }),
    response: z.object({
      /** The deployed image of the same name that was built last, if that was after this build. */
      newer: deployedImageSchema.extend({ ageMs: z.number() }).nullable(),
      /** Always empty. The CLI of 0.6 requires it. */
      commits: z.array(deployedImageSchema),
    }),
  },
  offerImage: {
    method: "POST",
    path: "/v1/images/offer",
    summary: "Check whether the cluster has an image, and retain it if so",
    body: z.strictObject({
      image: contentAddressedImage,
      platform: z.string().max(100),
      isBuilt: z.boolean(),
    }),
    response: offeredImageSchema,
  },
  loadImage: {
    method: "POST",
    path: "/v1/images/load",
    summary: "Load an image from uploaded blobs, or list the missing blobs",
    body: z.strictObject({ image: contentAddressedImage, parcel: imageManifestSchema }),
    response: loadedImageSchema,
  },
  pushImage: {
    method: "POST",
    path: "/v1/images/push",
    summary: "Copy an image to nodes; with an empty list, to all that can run it",
    body: z.strictObject({
      image,
      nodes: z.array(z.string().max(300)).max(10_000),
      /** If the image is one of several variants of a build: all of them, by platform. */
      variants: z.record(z.string().max(100), contentAddressedImage).optional(),
    }),
    response: pushedImageSchema,
  },
  pruneImages: {
    method: "POST",
    path: "/v1/images/prune",
    summary: "Remove unused images",
    body: z.strictObject({ dryRun: z.boolean() }),
    response: prunedImagesSchema,
  },
} as const satisfies RouteContracts;
