/** The rows of the blog benchmark, and its stages. A stage runs its rows in a new process. */

/** Reads come first, so that the rows of writes do not change the data that the reads measure. */
export const requests = {
  login: 'find a user by email',
  profile: "show a user's profile",
  article: 'show an article by its slug',
  comments: "list an article's comments",
  tags: 'list the 20 most popular tags',
  'home-page': 'list and count all articles',
  'deep-page': 'the same, with an offset of up to a third of the articles',
  'tag-page': 'list and count the articles with a tag',
  'author-page': "list and count an author's articles",
  'favorites-page': "list and count a user's favorites",
  feed: 'list and count the articles of the authors whom a user follows',
  register: 'add a user with a unique email and username',
  'change-email': "change a user's email",
  follow: 'follow an author',
  favorite: 'mark an article as a favorite, and count that',
  comment: 'add a comment',
  publish: 'add an article with a unique slug, and count its tags',
  revise: "replace an article's text",
  delete: 'delete an article with its comments and favorites',
} as const;

export type RequestName = keyof typeof requests;

export const measured = {
  mix: 'a mix of the following requests, of which 10% are writes',
  ...requests,
} as const;

export const otherRows = {
  load: 'open an empty store, load the site, and close it',
  open: 'open the store, and list the home page',
  'warm-up': 'the requests of the mix that precede the steady rows',
  totals: 'open the store, add up its counters, and count its items',
} as const;

const names = Object.keys(measured);

export const stages = {
  load: ['load'],
  cold: ['open', ...names.map((name) => `cold-${name}`)],
  steady: ['warm-up', ...names.map((name) => `steady-${name}`)],
  totals: ['totals'],
} as const;

export type Stage = keyof typeof stages;

export const rowNames: readonly string[] = Object.values(stages).flat();

/** Returns the named rows, the rows of the named stages, and the rows that must precede those. */
export function selectRows(given: readonly string[]): Set<string> {
  const wanted = given.length > 0 ? given : rowNames;
  const selected = new Set(wanted.flatMap((name) => stages[name as Stage] ?? name));
  for (const rows of [stages.cold, stages.steady]) {
    if (rows.some((name) => selected.has(name))) selected.add(rows[0]);
  }
  return selected.add('load');
}
