/** The interface through which the benchmark loads, queries and checks each implementation of the blog. */
import type { Blog } from '../../examples/blog/model.ts';
import type { Contents } from './site.ts';

export interface BlogStore {
  readonly blog: Blog;
  load(contents: Contents): Promise<void>;
  /** Returns the number of items of each kind, and the sums of the tags' and the articles' counters. */
  totals(): Promise<Record<string, number>>;
  close(): Promise<unknown>;
}

export type OpenBlogStore = (directory: string) => Promise<BlogStore>;
