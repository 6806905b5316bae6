import { z } from "zod";

const word = z.string().min(1);

/** The JSON content of a registry credential, a stored value of kind `login`. */
export const loginSchema = z.union([
  z.object({ username: word, password: word }),
  z.object({ identitytoken: word }),
]);
