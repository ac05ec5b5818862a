import { createRequire } from 'node:module';
import { type Protobuf, protobuf } from './library.ts';

// Defines Google's and Confluent's well-known types. Confluent's serializers register no references for them, because
// its registry has them built in.

interface GoogleFile {
  readonly nested: { google: { nested: { protobuf: { nested: Record<string, Protobuf.AnyNestedObject> } } } };
}

/** The symbols of each enum, which are numbered from 0. */
const googleEnums = {
  CalendarPeriod: 'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
  DayOfWeek: 'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
  Month: 'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
};

/**
 * The names and numbers of the fields of Google's common types (github.com/googleapis/googleapis, Apache License 2.0).
 */
const googleTypes = `syntax = "proto3"; package google.type;
${Object.entries(googleEnums).map(enumText).join('')}
message Color { float red = 1; float green = 2; float blue = 3; .google.protobuf.FloatValue alpha = 4; }
message Date { int32 year = 1; int32 month = 2; int32 day = 3; }
message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6; int32
  nanos = 7; oneof time_offset { .google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
message TimeZone { string id = 1; string version = 2; }
message Decimal { string value = 1; }
message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }
message Fraction { int64 numerator = 1; int64 denominator = 2; }
message Interval { .google.protobuf.Timestamp start_time = 1; .google.protobuf.Timestamp end_time = 2; }
message LatLng { double latitude = 1; double longitude = 2; }
message LocalizedText { string text = 1; string language_code = 2; }
message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }
message PhoneNumber { message ShortCode { string region_code = 1; string number = 2; } string extension = 3; oneof kind { string
  e164_number = 1; ShortCode short_code = 2; } }
message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3; string postal_code = 4; string
  sorting_code = 5; string administrative_area = 6; string locality = 7; string sublocality = 8; repeated string address_lines =
  9; repeated string recipients = 10; string organization = 11; }
message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }
message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`;

const confluentTypes = `syntax = "proto3"; package confluent.type;
message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`;

/** Adds the well-known types that the root lacks. `sources` is the text of the root's files. */
export function addKnownTypes(root: Protobuf.Root, sources: string): void {
  const files = Object.entries(protobuf().common).flatMap(([name, file]) => (name.endsWith('.proto') ? [file] : []));
  if (/descriptor\.proto|extend/.test(sources)) {
    files.push(createRequire(import.meta.url)('protobufjs/google/protobuf/descriptor.json'));
  }
  for (const file of files) add(root, 'google.protobuf', (file as GoogleFile).nested.google.nested.protobuf.nested);
  for (const source of [googleTypes, confluentTypes]) {
    const { root: known, package: name } = protobuf().parse(source);
    // Add a package of well-known types only if the schema imports it, which few schemas do. For the package
    // `google.type`, the import path contains `google/type`.
    if (!sources.includes(name!.replace('.', '/'))) continue;
    add(root, name!, (known.lookup(name!) as Protobuf.Namespace).toJSON().nested!);
  }
}

function add(root: Protobuf.Root, namespace: string, types: Readonly<Record<string, Protobuf.AnyNestedObject>>): void {
  const place = root.define(namespace);
  for (const [name, type] of Object.entries(types)) if (place.get(name) === null) place.addJSON({ [name]: type });
}

function enumText([name, symbols]: [string, string]): string {
  const values = symbols.split(' ').map((symbol, number) => `${symbol} = ${number};`);
  return ['enum', name, '{', ...values, '}'].join(' ');
}
