% name(comment).
name(hello).
version('1.2.0').
title('Greets (everybody)').
author('A Person', 'a@example.org').
requires(func).
requires('list_util' >= '0.13.0').
requires(prolog >= '9.0').
home('https://example.org/hello').
