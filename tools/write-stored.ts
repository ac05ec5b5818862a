// Saves what a release stores, for the upgrade tests of all later versions: npx tsx tools/write-stored.ts 1.2.3
import { type Release, releases } from '../test/support/nodes/release.ts';
import { Archive } from '../test/support/stored/archive.ts';

const release = process.argv[2] as Release;
if (!releases.includes(release)) {
  throw new Error(`Name one of ${releases.join(', ')}. Add a new release to test/support/nodes/release.ts first.`);
}
console.log(`Wrote ${await Archive.write(release)}`);
