/** The package's entry points, as `exports` in `package.json` declares them. */
import path from 'node:path';
import { readText } from '../project/project-files.ts';

/** A further reference page of an entry point, for the declarations of some source directories. */
export interface Topic {
  readonly title: string;
  readonly page: string;
  readonly directories: readonly string[];
}

export interface EntryPoint {
  /** The import specifier, such as `ringlet/jobs`. */
  readonly name: string;
  /** The path of the type declarations in the built package. */
  readonly file: string;
  /** The path of the API record. */
  readonly record: string;
  /** The name of the reference page in `docs/`, which describes whatever belongs to no topic. */
  readonly page: string;
  readonly topics: readonly Topic[];
}

/** The main entry point is too large for one page. */
const mainTopics: readonly Topic[] = [
  { title: 'maps', page: 'api-maps.md', directories: ['lib/maps/'] },
  { title: 'buckets', page: 'api-buckets.md', directories: ['lib/buckets/', 'lib/client/'] },
];

const manifest = JSON.parse(readText('package.json')) as {
  exports: Record<string, { types?: string }>;
};

export const entryPoints: readonly EntryPoint[] = Object.entries(manifest.exports).flatMap(
  ([subpath, { types }]) => {
    if (types === undefined) return [];
    const name = path.posix.join('ringlet', subpath);
    const stem = path.posix.basename(name);
    const topics = subpath === '.' ? mainTopics : [];
    const record = `test/package/${stem}.api.md`;
    return { name, file: types, record, page: `api-${stem}.md`, topics };
  },
);

/** Returns the names of all reference pages of an entry point. */
export function pagesOf({ page, topics }: EntryPoint): string[] {
  return [page, ...topics.map((topic) => topic.page)];
}
