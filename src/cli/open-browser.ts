import { spawn } from 'node:child_process';

export const noBrowserFlag = {
  noBrowser: { help: 'Only print the link. Without a terminal, no browser is opened anyway.' },
} as const;

/** Opens the URL in a browser. It does nothing if there is no browser, since the link is printed anyway. */
export function openBrowser(url: string, { DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION }: NodeJS.ProcessEnv): void {
  const { platform } = process;
  const hasDesktop = platform === 'darwin' || platform === 'win32' || Boolean(DISPLAY || WAYLAND_DISPLAY);
  if (!hasDesktop || SSH_CONNECTION) return;
  const [program, ...words] =
    platform === 'win32' ? ['rundll32', 'url.dll,FileProtocolHandler'] : [platform === 'darwin' ? 'open' : 'xdg-open'];
  const browser = spawn(program!, [...words, url], { stdio: 'ignore', detached: true });
  browser.on('error', () => {}).unref();
}
