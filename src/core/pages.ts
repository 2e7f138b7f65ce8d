/** Yields the pages of an admin API listing, one request at a time. `options` is passed to every call. */
export async function* fetchPages<
  Request,
  Options,
  Page extends { readonly nextPageToken: string },
>(
  list: (request: Request, options?: Options) => Promise<Page>,
  request: NoInfer<Request>,
  options?: NoInfer<Options>,
): AsyncGenerator<Page> {
  let pageToken = '';
  do {
    const page = await list({ ...request, pageToken }, options);
    yield page;
    pageToken = page.nextPageToken;
  } while (pageToken !== '');
}
