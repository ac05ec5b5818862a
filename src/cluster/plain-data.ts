// This file converts the arguments and results of operations to JSON and back. JSON lacks buffers, bigints and
// undefined, so they become objects such as `{"$integer":"12"}`. `depthMax` limits the nesting of the JSON that is
// converted back.

const depthMax = 16;

export function toJson(data: unknown): unknown {
  if (data === undefined) return { $undefined: true };
  if (typeof data === 'bigint') return { $integer: String(data) };
  if (typeof data !== 'object' || data === null) return data;
  if (Buffer.isBuffer(data)) return { $bytes: data.toString('base64') };
  if (Array.isArray(data)) return data.map(toJson);
  return Object.fromEntries(Object.entries(data).map(([name, member]) => [name, toJson(member)]));
}

/** Restores the data that `toJson` has converted. Throws if it is nested more deeply than any operation needs. */
export function fromJson(json: unknown, depth = 0): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (depth > depthMax) throw new RangeError('the data is nested too deeply');
  if (Array.isArray(json)) return json.map((item) => fromJson(item, depth + 1));
  const { $undefined, $integer, $bytes } = json as Record<string, unknown>;
  if ($undefined === true) return undefined;
  if (typeof $integer === 'string' && /^-?\d{1,40}$/.test($integer)) return BigInt($integer);
  if (typeof $bytes === 'string') return Buffer.from($bytes, 'base64');
  return Object.fromEntries(Object.entries(json).map(([name, member]) => [name, fromJson(member, depth + 1)]));
}
