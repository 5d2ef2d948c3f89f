/**
 * The data and the operations of a blogging site, after the RealWorld "Conduit" specification. Nothing
 * here depends on the database.
 */

/** IDs are sequence numbers with leading zeros, so that they sort in the order of their creation. */
export type Id = string;

/** The ID of the user who is signed in, or `undefined` for a guest. */
export type Viewer = Id | undefined;

export interface Account {
  readonly email: string;
  readonly username: string;
  readonly passwordHash: string;
  readonly bio: string | null;
  readonly image: string | null;
}

export interface User extends Account {
  readonly id: Id;
}

export interface Draft {
  readonly slug: string;
  readonly title: string;
  readonly description: string;
  readonly body: string;
  readonly tagList: readonly string[];
}

export type Revision = Partial<Omit<Draft, 'tagList'>>;

export interface Profile extends Pick<Account, 'username' | 'bio' | 'image'> {
  /** Whether the viewer follows this user. */
  readonly following: boolean;
}

export interface Preview extends Omit<Draft, 'body'> {
  readonly createdAt: Date;
  readonly updatedAt: Date;
  readonly favoritesCount: number;
  /** Whether the article is among the viewer's favorites. */
  readonly favorited: boolean;
  readonly author: Profile;
}

export interface Article extends Preview {
  readonly body: string;
}

export interface Comment {
  readonly id: Id;
  readonly body: string;
  readonly createdAt: Date;
  readonly author: Profile;
}

export interface Page {
  readonly offset: number;
  readonly limit: number;
}

/** One page of articles, newest first, and the number of articles on all pages. */
export interface Listing {
  readonly articles: readonly Preview[];
  readonly articlesCount: number;
}

/** Each operation is atomic, and rejects an invalid request with a {@link BlogError}. */
export interface Blog {
  register(account: Account): Promise<User>;
  userByEmail(email: string): Promise<User | undefined>;
  updateUser(me: Id, changes: Partial<Account>): Promise<User>;
  profile(me: Viewer, username: string): Promise<Profile>;
  setFollowing(me: Id, username: string, isFollowing: boolean): Promise<Profile>;

  latest(me: Viewer, page: Page): Promise<Listing>;
  taggedWith(me: Viewer, tag: string, page: Page): Promise<Listing>;
  writtenBy(me: Viewer, username: string, page: Page): Promise<Listing>;
  favoritedBy(me: Viewer, username: string, page: Page): Promise<Listing>;
  /** Lists the articles of the authors whom the user follows. */
  feed(me: Id, page: Page): Promise<Listing>;
  /** Returns the 20 tags with the most articles. */
  popularTags(): Promise<string[]>;

  article(me: Viewer, slug: string): Promise<Article>;
  publish(me: Id, draft: Draft, now: Date): Promise<Article>;
  revise(me: Id, slug: string, revision: Revision, now: Date): Promise<Article>;
  /** Deletes an article with its comments and favorites. */
  deleteArticle(me: Id, slug: string): Promise<void>;
  setFavorite(me: Id, slug: string, isFavorite: boolean): Promise<Article>;

  comments(me: Viewer, slug: string): Promise<Comment[]>;
  addComment(me: Id, slug: string, body: string, now: Date): Promise<Comment>;
  deleteComment(me: Id, slug: string, id: Id): Promise<void>;
}

export class BlogError extends Error {
  /** The HTTP status of the response. */
  readonly status: 403 | 404 | 422;

  constructor(status: BlogError['status'], message: string) {
    super(message);
    this.status = status;
  }
}

export function idOf(sequenceNumber: number): Id {
  return String(sequenceNumber).padStart(9, '0');
}

/** @throws {BlogError} 404 if the item does not exist. */
export function found<Item>(item: Item | undefined, name: string): Item {
  if (item === undefined) throw new BlogError(404, `The ${name} does not exist.`);
  return item;
}

/** @throws {BlogError} 403 if another user has written the item. */
export function checkAuthor(me: Id, item: { readonly authorId: Id }): void {
  if (item.authorId !== me) throw new BlogError(403, 'Only the author can change this.');
}
