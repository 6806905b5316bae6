/** Whether `USER[:GROUP]` is certainly not root. An image can map any name to root. */
export function isNonRootUser(text: string): boolean {
  const id = Number(/^\d+(?=:|$)/.exec(text)?.[0]);
  return id > 0 && id < 2 ** 31;
}
