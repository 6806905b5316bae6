import type { PinImage, SupplyHandlers } from "../api/server.ts";
import type { SoughtVolume } from "../cluster/index.ts";
import type { Content } from "../content/index.ts";
import type { ReadableCell } from "../kernel/index.ts";
import type { ContainerRuntime } from "../runtime/index.ts";
import type { Base } from "./base.ts";
import { type ProxyParts, startCertificates } from "./certificates/start-certificates.ts";
import { contentHandlers } from "./content/content-handlers.ts";
import { startContent } from "./content/start-content.ts";
import { startDeliveries } from "./deliveries/start-deliveries.ts";
import { fillIn } from "./fill-in.ts";
import { startImages } from "./images/start-images.ts";
import { startRegistries } from "./registries/start-registries.ts";
import { startValues } from "./secrets/start-values.ts";
import type { Preparation, SupplyParts } from "./supply.ts";
import { withoutHttpPort } from "./traffic/machine-ports.ts";
import { startVolumes } from "./volumes/start-volumes.ts";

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
