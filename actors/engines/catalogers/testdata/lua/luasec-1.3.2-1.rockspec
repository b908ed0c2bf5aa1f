-- local license = "none"
package = "LuaSec"
local v = "1.3.2"
version = v .. "-1"
source = { url = "git+https://example.org/luasec", tag = "v" .. v }
description = {
   summary = "A binding \"for\" OpenSSL",
   detailed = [[
      license = "not this one" }
   ]],
   license = 'MIT',
   maintainer = "A <a@example.org>"
}
--[==[ dependencies = { "nothing" } ]==]
dependencies = {
   "lua >= 5.1", "luasocket",
   'lpeg ~> 1.0' -- a comment
}
external_dependencies = { OPENSSL = { header = "openssl/ssl.h" } }
build = { type = "builtin", modules = { ssl = { sources = { "src/x509.c" } } } }
