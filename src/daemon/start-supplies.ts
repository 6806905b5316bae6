import type { ContainerRuntime } from "../agent/runtime/index.ts";
import type { SupplyHandlers } from "../api/contract/contract.ts";
import {
  type ProxyParts,
  startCertificates,
} from "../features/certificates/io/start-certificates.ts";
import { startDeliveries } from "../features/file-sync/io/start-deliveries.ts";
import { startImages } from "../features/images/io/start-images.ts";
import { startRegistries } from "../features/images/io/start-registries.ts";
import type { PinImage } from "../features/images/pin-images.ts";
import { fillIn } from "../features/prestart/io/fill-in.ts";
import type { Preparation, SupplyParts } from "../features/prestart/io/supply.ts";
import { startValues } from "../features/secrets/io/start-values.ts";
import { startVolumes } from "../features/volumes/io/start-volumes.ts";
import type { ReadableCell } from "../lib/index.ts";
import type { SoughtVolume } from "../model/state/index.ts";
import type { Base } from "../node/base.ts";
import { contentHandlers } from "../node/content-handlers.ts";
import { startContent } from "../node/start-content.ts";
import { withoutHttpPort } from "../proxy/controller/io/machine-ports.ts";
import type { Content } from "../transport/blobs/index.ts";

export type Supplies = {
  readonly content: Content;
  /** In order: each sees the request as the one before has left it. */
  readonly preparations: readonly Preparation[];
  readonly ensureImage: ContainerRuntime["ensureImage"];
  readonly pinImage: PinImage;
  readonly soughtVolumes: ReadableCell<readonly SoughtVolume[]>;
  /** Of this machine, for its reports. */
  readonly ownWarnings: () => readonly string[];
  /** Of the whole cluster, for `skein status`. */
  readonly warnings: () => readonly string[];
  readonly handlers: SupplyHandlers;
};

/** Starts the parts that bring to this machine what its containers and its proxy need. */
export async function startSupplies(
  base: Base,
  given: Omit<SupplyParts, "content"> & ProxyParts,
): Promise<Supplies> {
  const parts = { ...given, content: await startContent(base, given) };
  const values = startValues(base, parts);
  const certificates = startCertificates(base, parts, values.desk);
  const deliveries = startDeliveries(base, parts);
  const volumes = startVolumes(base, parts, deliveries.beforeFilling);
  const registries = startRegistries(base, parts, values.open);
  const images = startImages(base, parts, registries);
  return {
    content: parts.content,
    preparations: [
      fillIn(base, parts),
      images.prepare,
      volumes.prepare,
      deliveries.prepare,
      values.prepare,
      async (request) => withoutHttpPort(request, base.settings.httpPort),
    ],
    ensureImage: images.ensure,
    pinImage: images.pin,
    soughtVolumes: volumes.sought,
    ownWarnings: volumes.warnings,
    warnings: certificates.warnings,
    handlers: {
      ...images.handlers,
      ...volumes.handlers,
      ...contentHandlers(parts.content),
      ...deliveries.handlers,
      ...values.handlers,
      ...certificates.handlers,
      ...registries.handlers,
    },
  };
}
