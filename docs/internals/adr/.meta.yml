# Decision records would crowd the guides out of the search results.
search:
  exclude: true
