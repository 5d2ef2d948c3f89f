/**
 * Recognizes URLs and remote paths. The file system would treat `s3://bucket/shop` as a relative path,
 * so data that the user believes to be elsewhere would end up in a local directory named `s3:`.
 */
import fs from 'node:fs';
import path from 'node:path';

/** A scheme has at least two characters, because a single letter is a Windows drive. */
const URL_START = /^[a-z][a-z\d+.-]+:\/\//i;

/** A time of day, as in `shop-03:00` or `2026-01-01T03:00:00+01:00`, but not `nas01:22`. */
const TIME_OF_DAY = /(?<=^|[^a-z\d.]|\dT|[a-z]\.|-\d\d\.)\d\d?(?::[0-5]\d){1,2}(?!\d)/gi;

/**
 * Applies the rule of rclone, rsync and scp: a name is remote if it has a colon before its first
 * separator. Timestamps are exempt, because scripts often put them into the names of backups.
 */
function isRemote(name: string, platform: NodeJS.Platform): boolean {
  // Only Windows resolves drive letters and UNC paths.
  if (/^[a-z]:|^\\\\/i.test(name)) return platform !== 'win32';
  const [first = ''] = name.split(platform === 'win32' ? /[/\\]/ : '/', 1);
  return first.replace(TIME_OF_DAY, '').includes(':');
}

/**
 * Returns why a name is not a local path, or `null` if it is one. The name of an existing data
 * directory is always accepted, so that a cluster that was created under such a name still opens.
 */
export function findRemoteProblem(
  name: string,
  platform: NodeJS.Platform = process.platform,
): [reason: string, advice: string] | null {
  const isUrl = URL_START.test(name);
  if (!isUrl && !isRemote(name, platform)) return null;
  if (fs.existsSync(path.join(name, 'cluster.json'))) return null;
  return [
    `it is a ${isUrl ? 'URL' : 'remote path'} instead of a local path`,
    'Ringlet uses only mounted file systems. Pass a local path, and transfer the files with a tool such as rclone. If this is the name of a local file or directory, prefix it with "./".',
  ];
}
