// Schema of a service's networks, DNS aliases and network policy.

import { z } from "zod";

const text = z.string();
const texts = z.array(text);
const stringMap = z.record(text, text);
const optionalTrue = z.literal(true).optional();

/** A service's attachment to one network. */
const attachmentSpec = z.strictObject({
  /** The network's key in the manifest. */
  key: text,
  /** The cluster-wide name. Defaults to `NAMESPACE_KEY`, as in Compose. */
  name: text.optional(),
  /** Additional DNS names of the service on this network. */
  aliases: texts.optional(),
  /** On this network, the names of the service and its containers resolve only with a namespace. */
  hidesName: optionalTrue,
  /**
   * The manifest's static address and subnet, if containers refer to them. See
   * `replace-addresses.ts`.
   */
  address: text.optional(),
  subnet: text.optional(),
  /** The network allows no traffic out of the cluster. */
  isInternal: optionalTrue,
  /** Another manifest defines the network. */
  isExternal: optionalTrue,
  labels: stringMap.optional(),
});

/** A service's DNS names and who can connect to it. Changing it restarts nothing. */
export const networkSpec = z.strictObject({
  /** Defaults to the namespace's `default` network. */
  attachments: z.array(attachmentSpec).min(1).optional(),
  /** Additional DNS names on all of its networks, such as its `container_name`. */
  aliases: texts.optional(),
  /** Aliases that only this service resolves, mapped to their targets. */
  links: stringMap.optional(),
  /** The only services that may connect, besides its own tasks: `NAME` or `NAMESPACE/NAME`. */
  allow: texts.optional(),
  /** DNS names in its namespace for external targets, each an IPv4 address or a host name. */
  externals: stringMap.optional(),
  /**
   * The service's names resolve to the addresses of its serving tasks, as with `endpoint_mode:
   * dnsrr`.
   */
  resolvesToTasks: optionalTrue,
});

export type NetworkSpec = z.infer<typeof networkSpec>;
export type NetworkAttachment = z.infer<typeof attachmentSpec>;
