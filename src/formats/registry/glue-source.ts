import { type Clock, withDeadline } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { installCommand } from '../../runtime/package-file.ts';
import { type Deferred, deferred } from '../../runtime/promises.ts';
import type { Bundle } from './bundle.ts';
import { glueRegionOf, type RegistryConnection, urlsOf } from './connection.ts';
import { AbsentError, BadResponseError, ForbiddenError, NoSchemaError, RefusedError, ThrottledError } from './fetch.ts';
import { glueVersions, subjectOfLatest } from './paths.ts';
import { responseBytesMax } from './servers.ts';
import type { SchemaSource } from './source.ts';

const clientPackage = '@aws-sdk/client-glue';
/** Advice names this version, because AWS's later ones may not run on Node.js 20. */
const testedVersion = '3.1178.0';
/** This time includes the search for credentials, and the retries of AWS's client. */
const timeoutMs = 5_000;
/** At most this many schemas are fetched at once, because AWS throttles the requests of a whole account. */
export const fetchesMax = 8;
/** The search for the latest usable version of a schema passes over at most this many others. */
const skippedMax = 20;
const unusedId = '00000000-0000-0000-0000-000000000000';

/** The response to GetSchemaVersion. */
interface Version {
  readonly SchemaDefinition: string;
  readonly DataFormat: string;
  readonly SchemaArn: string;
  readonly VersionNumber: number;
  readonly Status: string;
}

/** The methods of AWS's client. They are declared here because the package is optional. */
interface Client {
  getSchemaVersion(input: object, options: { abortSignal: AbortSignal }): Promise<Version>;
  destroy(): void;
}

/** Fetches schemas from AWS Glue Schema Registry. The ARN of a schema serves as the subject of its versions. */
export class GlueSource implements SchemaSource {
  readonly name: string;
  readonly #connection: RegistryConnection;
  readonly #clock: Clock;
  /** The fetches that wait for a turn. Each resolves to undefined on its turn, or to an error if Glue is down. */
  readonly #waiting: Deferred<unknown>[] = [];
  #fetchCount = 0;
  #client: Client | undefined;
  #isStopped = false;

  constructor(connection: RegistryConnection, clock: Clock, logger: Logger) {
    this.name = urlsOf(connection)[0]!;
    this.#connection = connection;
    this.#clock = clock;
    if (process.env.AWS_USE_FIPS_ENDPOINT === 'true' && !this.name.includes('fips')) {
      logger.warn(
        `AWS_USE_FIPS_ENDPOINT does not change the schema registry's URL, ${this.name}: if you need FIPS, name an endpoint that has it, such as glue-fips.REGION.amazonaws.com`,
      );
    }
  }

  async fetch(path: string): Promise<Bundle> {
    const { SchemaDefinition: schema, DataFormat: type, SchemaArn: arn, VersionNumber } = await this.#inTurn(path);
    if (schema.length > responseBytesMax) {
      throw new NoSchemaError(`The schema has more than ${responseBytesMax} bytes.`);
    }
    return { type, schema, references: [], arn, subjectVersion: VersionNumber };
  }

  async probe(): Promise<void> {
    await this.#versionAt(glueVersions + unusedId).catch((error: unknown) => {
      if (isOutage(error)) throw error;
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#client?.destroy();
  }

  /**
   * Fetches a schema version, after waiting if `fetchesMax` fetches are running. If one fetch finds Glue down, all
   * waiting fetches fail too, so that their timeouts do not add up.
   */
  async #inTurn(path: string): Promise<Version> {
    if (this.#fetchCount < fetchesMax) {
      this.#fetchCount += 1;
    } else {
      const turn = deferred<unknown>();
      this.#waiting.push(turn);
      const outage = await turn.promise;
      if (outage !== undefined) throw outage;
    }
    try {
      return await this.#versionAt(path);
    } catch (error) {
      if (isOutage(error)) for (const turn of this.#waiting.splice(0)) turn.resolve(error);
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#fetchCount -= 1;
      else next.resolve(undefined);
    }
  }

  async #versionAt(path: string): Promise<Version> {
    if (path.startsWith(glueVersions)) {
      const id = path.slice(glueVersions.length);
      return this.#ask({ SchemaVersionId: id }, `schema version ${id}`);
    }
    const subject = subjectOfLatest(path);
    if (subject?.startsWith('arn:')) return this.#latestOf(subject);
    throw new AbsentError("The schema registry is AWS Glue, which has no schemas for Confluent's framing.");
  }

  /** Glue also numbers the versions that have failed its check of compatibility, which no producer can use. */
  async #latestOf(arn: string): Promise<Version> {
    const ask = (which: object): Promise<Version> =>
      this.#ask({ SchemaId: { SchemaArn: arn }, SchemaVersionNumber: which }, `schema ${arn}`);
    const latest = await ask({ LatestVersion: true });
    if (latest.Status === 'AVAILABLE') return latest;
    for (let age = 1; age <= skippedMax && age < latest.VersionNumber; age += 1) {
      try {
        const version = await ask({ VersionNumber: latest.VersionNumber - age });
        if (version.Status === 'AVAILABLE') return version;
      } catch (error) {
        if (!(error instanceof AbsentError)) throw error;
      }
    }
    throw new NoSchemaError(`None of the last versions of ${arn} is available.`);
  }

  async #ask(input: object, label: string): Promise<Version> {
    const client = await this.#connected();
    const abort = new AbortController();
    const asked = client.getSchemaVersion(input, { abortSignal: abort.signal }).catch((error: Error) => {
      throw errorOf(error, label);
    });
    const version = await withDeadline(asked, timeoutMs, this.#clock);
    if (version === undefined) {
      abort.abort();
      throw new Error(`no response within ${timeoutMs} ms`);
    }
    const texts = [version.SchemaDefinition, version.DataFormat, version.SchemaArn];
    if (texts.every((text) => typeof text === 'string')) return version;
    throw new BadResponseError(`what it returned for the ${label} is no schema`);
  }

  async #connected(): Promise<Client> {
    const { Glue } = await loadClient();
    if (this.#isStopped) throw new Error('its client has stopped');
    const connection = this.#connection;
    // An access key may be renewed in its file. The expiration makes the client read it for each request.
    const credentials = async (): Promise<object> => ({
      accessKeyId: connection.username,
      secretAccessKey: connection.password,
      expiration: new Date(0),
    });
    this.#client ??= new Glue({
      endpoint: this.name,
      // AWS's client refuses an explicit endpoint if the machine's settings ask for FIPS or dual-stack endpoints, so
      // both are turned off.
      useFipsEndpoint: false,
      useDualstackEndpoint: false,
      region: glueRegionOf(connection),
      ...(connection.username !== undefined && { credentials }),
    });
    return this.#client;
  }
}

async function loadClient(): Promise<{ Glue: new (options: object) => Client }> {
  try {
    return await import(clientPackage);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    const command = installCommand([`${clientPackage}@${testedVersion}`]);
    throw new Error(`AWS's client is not installed: run "${command}" where bitacora is installed`);
  }
}

function isOutage(error: unknown): boolean {
  return !(error instanceof NoSchemaError || error instanceof BadResponseError);
}

/** Translates an error of AWS's client. It quotes no response, because that may repeat the request's session token. */
function errorOf(error: Error & { readonly $metadata?: { readonly httpStatusCode?: number } }, label: string): Error {
  const { name, $metadata: { httpStatusCode: status } = {} } = error;
  if (status === undefined) return error;
  if (name === 'EntityNotFoundException') return new AbsentError(`AWS Glue has no ${label}.`);
  if (name === 'AccessDeniedException') {
    return new ForbiddenError(
      `it denied access to the ${label}; allow the login glue:GetSchemaVersion with "Resource": "*"`,
    );
  }
  const returned = `it returned status ${status}${/^[A-Za-z]{1,60}Exception$/.test(name) ? ` (${name})` : ''}`;
  if (name === 'InvalidInputException') return new RefusedError(`${returned} for the ${label}`);
  if (name === 'ThrottlingException' || status === 429) return new ThrottledError(`${returned} for the ${label}`);
  if (status === 500) return new BadResponseError(`${returned} for the ${label}`);
  return new Error(status > 500 ? returned : `${returned}; check the login and region`);
}
