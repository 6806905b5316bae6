import { z } from "zod";

const word = z.string().min(1);

/** What a value of the kind `login` holds, as JSON. */
export const loginSchema = z.union([
  z.object({ username: word, password: word }),
  z.object({ identitytoken: word }),
]);
