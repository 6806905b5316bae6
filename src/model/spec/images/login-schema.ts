import { z } from "zod";

const nonEmpty = z.string().min(1);

/** The JSON content of a registry credential, a stored value of kind `login`. */
export const loginSchema = z.union([
  z.object({ username: nonEmpty, password: nonEmpty }),
  z.object({ identitytoken: nonEmpty }),
]);
