/** A stand-in for bytes or text that throws once its reader has looked at more than `readsMax` bytes or characters. */
export function metered<T extends Buffer | string>(input: T, readsMax: number): T {
  let reads = 0;
  const count = (more: number): void => {
    reads += more;
    if (reads > readsMax) throw new Error(`more than ${readsMax} reads for an input of ${input.length}`);
  };
  const get = (_: object, name: string | symbol): unknown => {
    // A number finds a byte much faster than its text does.
    const key = typeof name === 'string' && name.charCodeAt(0) <= 0x39 ? Number(name) : name;
    const member: unknown = (input as Buffer)[key as keyof Buffer];
    if (typeof member !== 'function') {
      if (name !== 'length') count(1);
      return member;
    }
    return (...args: unknown[]): unknown => {
      const result = member.apply(input, args) as number | { length: number };
      if (name !== 'indexOf') count(typeof result === 'object' || typeof result === 'string' ? result.length : 1);
      else count((result === -1 ? input.length : Number(result) + 1) - Number(args[1] ?? 0));
      return result;
    };
  };
  return new Proxy({}, { get }) as T;
}
