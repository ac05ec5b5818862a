/**
 * Returns a message for users if the bytes begin with the framing of a serializer that the node cannot read. Otherwise
 * returns undefined.
 */
export function foreignFraming(latin1: string, isApicurio: boolean): string | undefined {
  // AWS Glue's framing has the version of the header, the compression (none or zlib), and the UUID of the schema.
  if (latin1.length >= 18 && (latin1.startsWith('\x03\x00') || latin1.startsWith('\x03\x05'))) {
    return 'It seems to have the framing of AWS Glue Schema Registry, which bitacora cannot read.';
  }
  // Detect Apicurio's framing when the node is not configured for Apicurio. That framing is a zero byte and an 8-byte
  // schema id. Real ids are small but not 0, so the data begins with five zero bytes, and the next four are not all
  // zero.
  if (!isApicurio && latin1.length > 9 && latin1.startsWith('\0\0\0\0\0') && !latin1.startsWith('\0\0\0\0', 5)) {
    return "It seems to have Apicurio's own framing. To read it, SCHEMA_REGISTRY_URL must end in /apis/ccompat/v7.";
  }
  return undefined;
}
