import type { TaskTemplate } from "../service-spec.ts";
import { fillTexts } from "../templates/swarm-templates.ts";
import type { Attachment } from "./network-spec.ts";

/**
 * A file may choose addresses (`ipv4_address`, `ipam`) and tell them to its programs. The cluster
 * gives out its own, which are as fixed: programs are told those in their place.
 */

const addressOrSubnet = /(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?:\/(?:[12]?\d|3[01])\b)?(?!\.?\w)/g;

/** With other addresses and subnets, wherever a container is told any. */
export function replaceAddresses(
  template: TaskTemplate,
  replace: (written: string) => string | undefined,
): TaskTemplate {
  const { environment, command, entrypoint, engine } = template;
  const told = fillTexts({ environment, command, entrypoint, engine }, (text) =>
    text.replace(addressOrSubnet, (written) => replace(written) ?? written),
  );
  return { ...template, ...told };
}

/**
 * The subnet for which a service is told the cluster's range. It mostly says whom to trust, so
 * that is the same only where nobody from another network can call.
 */
export function soleSubnet(attachments: readonly Attachment[] = []): string | undefined {
  return attachments.length === 1 ? attachments[0]?.subnet : undefined;
}
