// Lists the large content that the services of a backup need, and that only the cluster has.

import { hash } from "node:crypto";
import type { BlobRef } from "../../lib/blob-ref.ts";
import { parseImageFingerprint, type ServiceSpec, withoutPin } from "../../model/spec/index.ts";
import { imagesOf, serviceKeyOf } from "../../model/state/index.ts";
import type { BackupContent } from "./backup-format.ts";
import { collectBlobs } from "./backup-synced-files.ts";

type Workloads = Pick<BackupContent, "services" | "objects">;

export type Attachment = {
  /** Identifies the content. For an image, it is the pinned reference. */
  readonly key: string;
  readonly label: string;
  /** Set for synced files, which are stored as these blobs in a row. */
  readonly blobs?: readonly BlobRef[];
};

/** Includes the services of Kubernetes workloads. */
export function allServices({ services, objects = [] }: Workloads): readonly ServiceSpec[] {
  return [...services, ...objects.flatMap(({ spec }) => spec ?? [])];
}

export function listAttachments(content: Workloads): readonly Attachment[] {
  const all = allServices(content).flatMap((spec): Attachment[] => {
    const images = [...imagesOf(spec.template)]
      .filter((image) => parseImageFingerprint(image) !== undefined)
      .map((image) => ({ key: image, label: `the image ${withoutPin(image)}` }));
    const blobs = collectBlobs(spec);
    if (blobs.length === 0) return images;
    const key = hash("sha256", blobs.map(({ digest }) => digest).join());
    return [...images, { key, label: `the files of ${serviceKeyOf(spec)}`, blobs }];
  });
  return [...new Map(all.map((each) => [each.key, each])).values()];
}
