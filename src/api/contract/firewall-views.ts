import { z } from "zod";

const port = z.int().min(1).max(65_535);

export const openPortSchema = z.object({
  protocol: z.enum(["tcp", "udp"]),
  first: port,
  last: port,
  /** Absent: all that the machine has. */
  address: z.string().optional(),
  /** `cluster`, `ssh`, `http`, `https`, `allowed`, or `NAMESPACE/SERVICE`. */
  purpose: z.string(),
});

export type OpenPort = z.infer<typeof openPortSchema>;

export const firewallViewSchema = z.object({
  node: z.string(),
  state: z.enum(["off", "trial", "on"]),
  /** Of a trial: when it is taken back. */
  secondsLeft: z.number().nullable(),
  /** While it is off: those that would be open. */
  ports: z.array(openPortSchema).readonly(),
  /** Networks and interfaces from which all is let in. */
  trusted: z.array(z.string()).readonly(),
  warnings: z.array(z.string()).readonly(),
});

export type FirewallView = z.infer<typeof firewallViewSchema>;
