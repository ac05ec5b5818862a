// The state and the button of a download. The code that writes the file loads with the first click.

import { button, h } from '../base/dom.ts';

/** `stop` is set while the download runs. */
export interface Download {
  stop?: AbortController;
  text?: string;
  problem?: string;
}

export interface PageWithDownload {
  host: { render: () => void };
  download: Download;
}

export function cancelDownload(page: PageWithDownload) {
  page.download.stop?.abort();
  page.download = {};
}

export function downloadButton(page: PageWithDownload, onclick: () => unknown) {
  const cancel = () => {
    cancelDownload(page);
    page.host.render();
  };
  const title = 'All pages, up to 100,000 rows or 50 MB';
  return [
    page.download.stop && button('Cancel the download', cancel, { id: 'cancel-download' }),
    h(
      'button',
      { type: 'button', id: 'download', onclick, 'aria-label': 'Download CSV', title },
      h('span', 'Download '),
      'CSV',
    ),
  ];
}
