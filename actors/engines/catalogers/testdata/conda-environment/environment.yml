name: shop
channels:
  - conda-forge
  - defaults
dependencies:
  - python=3.11
  - numpy=1.26.4
  - conda-forge::pandas==2.2.0
  - openssl=3.0.13=h7f8727e_0
  - scipy>=1.11,<2
  - zlib
  - bzip2 1.0.8 *_5   # with a pattern for the build
  - pip
  - pip:
      - requests==2.31.0
      - flask>=3
      - -r requirements.txt
      - --extra-index-url https://example.org/simple
