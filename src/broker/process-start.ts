import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { uptime } from 'node:os';
import { promisify } from 'node:util';

const askTimeoutMs = 10_000;

/**
 * Returns the start time of a process in clock ticks since boot, from field 22 of Linux's /proc/PID/stat. Returns an
 * empty text on other systems, or if the process is hidden.
 */
export async function startTicksOf(pid: number): Promise<string> {
  try {
    const text = await readFile(`/proc/${pid}/stat`, 'utf8');
    // Field 2 is the program's name in parentheses. It may contain spaces and parentheses, so count the fields from the
    // last ")".
    return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] ?? '';
  } catch {
    return '';
  }
}

/**
 * Returns an upper bound for the age of the process, to about a second. If the system does not report the age, the
 * bound is the time since boot.
 */
export async function ageMsOf(pid: number): Promise<number> {
  const told = await askAgeSeconds(pid).catch(() => undefined);
  return 1_000 * (told ?? (pid === process.pid ? process.uptime() : uptime()));
}

async function askAgeSeconds(pid: number): Promise<number | undefined> {
  const script = `[long]([DateTime]::UtcNow - (Get-Process -Id ${pid}).StartTime.ToUniversalTime()).TotalSeconds`;
  const [program, ...words] =
    process.platform === 'win32'
      ? ['powershell.exe', '-NoProfile', '-NonInteractive', '-Command', script]
      : ['ps', '-o', 'etime=', '-p', String(pid)];
  const { stdout } = await promisify(execFile)(program!, words, { timeout: askTimeoutMs, windowsHide: true });
  // The form is [[DAYS-]HOURS:]MINUTES:SECONDS for ps, and only seconds for PowerShell.
  const match = /^(?:(?:(?:(\d+)-)?(\d+):)?(\d+):)?(\d+)$/.exec(stdout.trim());
  if (match === null) return undefined;
  const [days, hours, minutes, seconds] = match.slice(1).map((part) => Number(part ?? 0));
  return ((days! * 24 + hours!) * 60 + minutes!) * 60 + seconds!;
}
