import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Unavailable } from '../kafka/unavailable.ts';

/** A folder in which openssl and keytool make certificates and stores. */
export class Certificates {
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-certificates-'));

  /** Makes NAME.pem and NAME.key, for 127.0.0.1. It may sign others. Without an issuer, it is self-signed. */
  async make(name: string, issuer?: string): Promise<void> {
    const key = `-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout ${name}.key`;
    const signer = issuer === undefined ? '' : `-CA ${issuer}.pem -CAkey ${issuer}.key`;
    await this.run(
      `openssl req -x509 ${key} -days 2 -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1 ${signer} -out ${name}.pem`,
    );
  }

  /** The words of the command are separated by spaces. */
  async run(command: string): Promise<void> {
    const [program, ...args] = command.split(/ +/);
    await promisify(execFile)(program!, args, { cwd: this.folder }).catch((error) => {
      throw error.code === 'ENOENT' ? new Unavailable(`there is no ${program} to make certificates with`) : error;
    });
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  bytes(name: string): Buffer {
    return readFileSync(this.path(name));
  }

  text(name: string): string {
    return this.bytes(name).toString();
  }

  /** Returns the path. */
  write(name: string, content: string | Buffer): string {
    writeFileSync(this.path(name), content);
    return this.path(name);
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}
