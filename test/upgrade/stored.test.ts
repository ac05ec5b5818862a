import { isShortForm } from '../support/generators/counts.ts';
import { releases } from '../support/nodes/release.ts';
import { Archive, casesOf } from '../support/stored/archive.ts';

for (const release of releases) {
  describe(`what release ${release} has stored`, () => {
    let archive: Archive;

    before(async () => {
      archive = await Archive.unpack(release);
    });
    after(() => archive?.close());

    for (const each of casesOf(release)) {
      // The short form opens each case as its first and as the latest release have stored it.
      if (isShortForm && !each.isAlwaysOpened && release !== each.since && release !== releases.at(-1)) continue;
      it(each.title, () => archive.open(each));
    }
  });
}
