/**
 * Finds the file descriptors that a child process inherits unintentionally, such as a shell script's
 * lock on descriptor 200.
 *
 * At startup, Node.js sets close-on-exec only on the lowest descriptors. This affects Linux, whereas
 * on macOS, libuv passes a child only the descriptors that `stdio` lists.
 */
import fs from 'node:fs';

const INFO_DIRECTORY = '/proc/self/fdinfo';
const O_CLOEXEC = 0o2000000;

/** Returns the descriptors of this process that stay open in its children. */
export function inheritableDescriptors(): number[] {
  if (!fs.existsSync(INFO_DIRECTORY)) return [];
  const open = fs.readdirSync(INFO_DIRECTORY).flatMap((name) => {
    const flags = flagsOf(name);
    return flags === null ? [] : [{ descriptor: Number(name), flags }];
  });
  const inheritable = open.filter(({ flags }) => (flags & O_CLOEXEC) === 0);
  // The event loop's descriptors always have the flag, unless the kernel does not report it.
  return inheritable.length === open.length ? [] : inheritable.map(({ descriptor }) => descriptor);
}

function flagsOf(name: string): number | null {
  try {
    const match = /^flags:\s*(\d+)/m.exec(fs.readFileSync(`${INFO_DIRECTORY}/${name}`, 'utf8'));
    return match === null ? null : Number.parseInt(match[1]!, 8);
  } catch {
    // The descriptor was closed after the listing.
    return null;
  }
}
