/** A thread imports this module before it can load TypeScript files. */
export const typeScriptLoader = new URL('register.mjs?always', import.meta.url).href;

/** With these flags, another Node.js process can load TypeScript files. */
export const typeScriptFlags = ['--import', typeScriptLoader] as const;
