// The one template of Debian's libfmt that GCC compiled under a name which clang spells otherwise. Only clang compiles this file.
#include <fmt/format.h>

#if FMT_VERSION < 100000
template void fmt::detail::vformat_to<char>(buffer<char>&, string_view, basic_format_args<buffer_context<char>>, locale_ref);
#endif
