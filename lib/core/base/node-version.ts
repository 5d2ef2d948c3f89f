/**
 * Checks the version of Node.js. Every entry calls this before it loads anything else: on an older
 * Node.js, the native module of the store would end the process without a message. This file must
 * import nothing.
 */

const NODE_VERSION_MIN = { major: 22, minor: 20 } as const;

/**
 * @param version `process.versions.node`. An unreadable version counts as too old.
 * @returns an error message if the version is too old, else `null`
 */
export function checkNodeVersion(version: string): string | null {
  const [major = Number.NaN, minor = Number.NaN] = version.split('.').map(Number);
  const { major: majorMin, minor: minorMin } = NODE_VERSION_MIN;
  if (major > majorMin || (major === majorMin && minor >= minorMin)) return null;
  return (
    `Ringlet needs Node.js ${majorMin}.${minorMin} or later, but this is Node.js ${version}. ` +
    'Install a newer version, or run the command with `npx node@24`.'
  );
}
