/**
 * Helpers for the nested groups of cluster options: `replication`, `background` and `limits`.
 */

/**
 * A group of settings in which every member is optional. An omitted or `undefined` member gets its
 * default.
 */
export type Given<Settings> = {
  readonly [Name in keyof Settings]?: Settings[Name] | undefined;
};

export function pathsOf(parent: string, options: object): readonly string[] {
  return Object.keys(options).map((name) => `${parent}.${name}`);
}
