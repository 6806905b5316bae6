import { z } from "zod";

const text = z.string();
const texts = z.array(text);
const stringMap = z.record(text, text);
const optionalTrue = z.literal(true).optional();

/** One of the networks that a service is on. */
const attachmentSpec = z.strictObject({
  /** What its file calls it. */
  key: text,
  /** What the whole cluster calls it; absent: `NAMESPACE_KEY`, as Compose does. */
  name: text.optional(),
  /** More names of the service, for those on this network. */
  aliases: texts.optional(),
  /** As its file chose them, where programs are told them: see `chosen-addresses.ts`. */
  address: text.optional(),
  subnet: text.optional(),
  /** It gives no way out of the cluster. */
  isInternal: optionalTrue,
  /** Another file describes it. */
  isExternal: optionalTrue,
  labels: stringMap.optional(),
});

/** What a service is called, and whom it meets. Changing it restarts nothing. */
export const networkSpec = z.strictObject({
  /** Absent: the network `default` of its namespace. */
  attachments: z.array(attachmentSpec).min(1).optional(),
  /** More names on all of its networks, such as its `container_name`. */
  aliases: texts.optional(),
  /** Names that only this service uses, and the name that each stands for. */
  links: stringMap.optional(),
  /** Who alone may call it besides its own tasks: `NAME`, or `NAMESPACE/NAME`. */
  allow: texts.optional(),
  /** Names in its namespace for what is outside: an IPv4 address or a host name each. */
  externals: stringMap.optional(),
});

export type NetworkSpec = z.infer<typeof networkSpec>;
export type Attachment = z.infer<typeof attachmentSpec>;
